openapi: 3.1.0
info:
  title: Innkeeper client API
  version: '1'
  description: The REST API on node.listen. Bodies can also be MessagePack. Paginated responses have a Link header unless they contain a cursor.
    The WebSocket protocol at / and the sandbox routes of auth.apps_api are not described here. Neither is Pusher's API below
    /apps/{app_id}/, because OpenAPI cannot express its request signature; pusher-compatibility.md covers it.
servers:
- url: http://127.0.0.1:8080
security:
- key: []
- token: []
paths:
  /time:
    get:
      operationId: getTime
      summary: Get the server time in Unix milliseconds
      security: []
      responses:
        '200':
          description: Success.
          content:
            application/json:
              schema:
                type: array
                items:
                  type: integer
        default:
          $ref: '#/components/responses/Error'
  /innkeeper/ready:
    get:
      operationId: getReadiness
      summary: Check whether the node can serve clients
      description: Returns 503 while the node is starting, draining or isolated.
      security: []
      responses:
        '200':
          description: Success.
          content:
            text/plain:
              schema:
                type: string
        default:
          $ref: '#/components/responses/Error'
  /comet/connect:
    get:
      operationId: cometConnect
      summary: Open a realtime connection that uses long polling
      responses:
        '200':
          description: Protocol messages.
          content:
            application/json:
              schema:
                type: array
        default:
          $ref: '#/components/responses/Error'
  /comet/{connectionKey}/recv:
    parameters:
    - name: connectionKey
      in: path
      required: true
      schema:
        type: string
      example: KEY
    get:
      operationId: cometReceive
      summary: Wait for protocol messages
      responses:
        '200':
          description: Protocol messages.
          content:
            application/json:
              schema:
                type: array
        '400':
          description: The connection key is invalid.
        default:
          $ref: '#/components/responses/Error'
  /comet/{connectionKey}/send:
    parameters:
    - name: connectionKey
      in: path
      required: true
      schema:
        type: string
      example: KEY
    post:
      operationId: cometSend
      summary: Send protocol messages
      requestBody:
        content:
          application/json:
            schema:
              type: array
            example: []
      responses:
        '204':
          description: Success.
        '400':
          description: The connection key is invalid.
        default:
          $ref: '#/components/responses/Error'
  /comet/{connectionKey}/close:
    parameters:
    - name: connectionKey
      in: path
      required: true
      schema:
        type: string
      example: KEY
    get:
      operationId: cometClose
      summary: Close the connection
      responses:
        '204':
          description: Success.
        '400':
          description: The connection key is invalid.
        default:
          $ref: '#/components/responses/Error'
  /comet/{connectionKey}/disconnect:
    parameters:
    - name: connectionKey
      in: path
      required: true
      schema:
        type: string
      example: KEY
    get:
      operationId: cometDisconnect
      summary: End the connection but allow a resume
      responses:
        '204':
          description: Success.
        '400':
          description: The connection key is invalid.
        default:
          $ref: '#/components/responses/Error'
  /sse:
    get:
      operationId: subscribeSSE
      summary: Subscribe with server-sent events
      parameters:
      - name: channels
        in: query
        required: true
        description: Comma-separated channel names.
        schema:
          type: string
        example: chat:a
      - name: separator
        in: query
        description: Separator to use instead of a comma.
        schema:
          type: string
      - name: v
        in: query
        description: Protocol version.
        schema:
          type: string
      - name: lastEvent
        in: query
        description: Resume after the event with this ID.
        schema:
          type: string
      - name: rewind
        in: query
        description: Start with recent messages, by count (5) or age (2m), or after the message with a serial.
        schema:
          type: string
      - name: after
        in: query
        description: Start at a Unix time in milliseconds, or after the message with a serial. It overrides rewind.
        schema:
          type: string
      - name: enveloped
        in: query
        description: If false, send only the payload.
        schema:
          type: boolean
      - name: heartbeats
        in: query
        description: Send keepalives as heartbeat events.
        schema:
          type: boolean
      - name: Last-Event-ID
        in: header
        description: Resume after this event, and replace the previous connection.
        schema:
          type: string
      responses:
        '200':
          description: Success.
          content:
            text/event-stream:
              schema:
                type: string
        default:
          $ref: '#/components/responses/Error'
  /event-stream:
    get:
      operationId: subscribeStream
      summary: Subscribe with one JSON object per line
      description: 'Sends server-sent events if the request has Accept: text/event-stream.'
      parameters:
      - name: channels
        in: query
        required: true
        description: Comma-separated channel names.
        schema:
          type: string
        example: chat:a
      - name: separator
        in: query
        description: Separator to use instead of a comma.
        schema:
          type: string
      - name: v
        in: query
        description: Protocol version.
        schema:
          type: string
      - name: lastEvent
        in: query
        description: Resume after the event with this ID.
        schema:
          type: string
      - name: rewind
        in: query
        description: Start with recent messages, by count (5) or age (2m), or after the message with a serial.
        schema:
          type: string
      - name: after
        in: query
        description: Start at a Unix time in milliseconds, or after the message with a serial. It overrides rewind.
        schema:
          type: string
      - name: enveloped
        in: query
        description: If false, send only the payload.
        schema:
          type: boolean
      - name: heartbeats
        in: query
        description: Send keepalives as heartbeat events.
        schema:
          type: boolean
      - name: Last-Event-ID
        in: header
        description: Resume after this event, and replace the previous connection.
        schema:
          type: string
      responses:
        '200':
          description: Success.
          content:
            application/x-ndjson:
              schema:
                type: string
        default:
          $ref: '#/components/responses/Error'
  /channels/{channel}/messages:
    parameters:
    - $ref: '#/components/parameters/channel'
    post:
      operationId: publish
      summary: Publish one or more messages
      description: The body can be up to 512 KiB.
      parameters:
      - name: enveloped
        in: query
        description: If false, the body is the data of one message.
        schema:
          type: boolean
      - name: idempotencyKey
        in: query
        description: Identifies a repeated publish instead of the message IDs. Use it to publish a deleted message again under its ID.
        schema:
          type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              oneOf:
              - $ref: '#/components/schemas/Message'
              - type: array
                items:
                  $ref: '#/components/schemas/Message'
            example:
              name: greeting
              data: hello
      responses:
        '201':
          description: Success.
          content:
            application/json:
              schema:
                type: object
                properties:
                  channel:
                    type: string
                  messageId:
                    type: string
                  serials:
                    type: array
                    items:
                      type: string
        default:
          $ref: '#/components/responses/Error'
    get:
      operationId: getHistory
      summary: Read message history
      parameters:
      - $ref: '#/components/parameters/limit'
      - $ref: '#/components/parameters/direction'
      - $ref: '#/components/parameters/start'
      - $ref: '#/components/parameters/end'
      - name: fromSerial
        in: query
        description: Read only messages up to this serial.
        schema:
          type: string
      responses:
        '200':
          description: Success.
          content:
            application/json:
              schema:
                type: array
                items:
                  $ref: '#/components/schemas/Message'
        default:
          $ref: '#/components/responses/Error'
  /channels/{channel}/publish:
    parameters:
    - $ref: '#/components/parameters/channel'
    post:
      operationId: publishAlias
      summary: Publish one or more messages (alias of /messages)
      requestBody:
        required: true
        content:
          application/json:
            schema:
              oneOf:
              - $ref: '#/components/schemas/Message'
              - type: array
                items:
                  $ref: '#/components/schemas/Message'
            example:
              name: greeting
              data: hello
      responses:
        '201':
          description: Success. The body is the same as for /messages.
          content:
            application/json:
              schema:
                type: object
        default:
          $ref: '#/components/responses/Error'
  /channels/{channel}/history:
    parameters:
    - $ref: '#/components/parameters/channel'
    get:
      operationId: getHistoryAlias
      summary: Read message history (alias of /messages)
      parameters:
      - $ref: '#/components/parameters/limit'
      - $ref: '#/components/parameters/direction'
      - $ref: '#/components/parameters/start'
      - $ref: '#/components/parameters/end'
      responses:
        '200':
          description: Success.
          content:
            application/json:
              schema:
                type: array
                items:
                  $ref: '#/components/schemas/Message'
        default:
          $ref: '#/components/responses/Error'
  /channels/{channel}/messages/{serial}:
    parameters:
    - $ref: '#/components/parameters/channel'
    - $ref: '#/components/parameters/serial'
    get:
      operationId: getMessage
      summary: Read the latest version of a message
      responses:
        '200':
          description: Success.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Message'
        default:
          $ref: '#/components/responses/Error'
    patch:
      operationId: changeMessage
      summary: Update, delete, patch or append to a message
      description: Requires a namespace with mutable_messages.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/Message'
            example:
              action: 1
              data: edited
      responses:
        '200':
          description: Success.
          content:
            application/json:
              schema:
                type: object
        default:
          $ref: '#/components/responses/Error'
  /channels/{channel}/messages/{serial}/versions:
    parameters:
    - $ref: '#/components/parameters/channel'
    - $ref: '#/components/parameters/serial'
    get:
      operationId: getVersions
      summary: List the versions of a message
      parameters:
      - $ref: '#/components/parameters/limit'
      - $ref: '#/components/parameters/direction'
      responses:
        '200':
          description: Success.
          content:
            application/json:
              schema:
                type: array
                items:
                  $ref: '#/components/schemas/Message'
        default:
          $ref: '#/components/responses/Error'
  /channels/{channel}/messages/{serial}/annotations:
    parameters:
    - $ref: '#/components/parameters/channel'
    - $ref: '#/components/parameters/serial'
    post:
      operationId: annotate
      summary: Add or remove annotations
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: array
              items:
                $ref: '#/components/schemas/Annotation'
            example:
            - action: 0
              type: reaction:distinct.v1
              name: like
              clientId: ada
      responses:
        '201':
          description: Success.
          content:
            application/json:
              schema:
                type: object
        default:
          $ref: '#/components/responses/Error'
    get:
      operationId: getAnnotations
      summary: List the annotations of a message
      parameters:
      - $ref: '#/components/parameters/limit'
      - $ref: '#/components/parameters/direction'
      responses:
        '200':
          description: Success.
          content:
            application/json:
              schema:
                type: array
                items:
                  $ref: '#/components/schemas/Annotation'
        default:
          $ref: '#/components/responses/Error'
  /channels/{channel}/messages/{serial}/client-summary:
    parameters:
    - $ref: '#/components/parameters/channel'
    - $ref: '#/components/parameters/serial'
    get:
      operationId: getClientSummary
      summary: Summarize one client's annotations of a message
      parameters:
      - name: forClientId
        in: query
        description: The client. Defaults to the token's client ID.
        schema:
          type: string
        example: ada
      responses:
        '200':
          description: Success.
          content:
            application/json:
              schema:
                type: object
        default:
          $ref: '#/components/responses/Error'
  /channels/{channel}/messages/{serial}/delete:
    parameters:
    - $ref: '#/components/parameters/channel'
    - $ref: '#/components/parameters/serial'
    post:
      operationId: deleteMessage
      summary: Delete a message (the form that older SDKs use)
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/Message'
            example:
              action: 2
      responses:
        '200':
          description: Success.
          content:
            application/json:
              schema:
                type: object
        default:
          $ref: '#/components/responses/Error'
  /messages:
    post:
      operationId: publishBatch
      summary: Publish to several channels
      description: A batch can have 100 specs, 100 distinct channels and 2 MiB. Each channel has its own result.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              oneOf:
              - $ref: '#/components/schemas/BatchSpec'
              - type: array
                items:
                  $ref: '#/components/schemas/BatchSpec'
            example:
              channels:
              - chat:a
              - chat:b
              messages:
              - data: hello
      responses:
        '201':
          description: Success.
          content:
            application/json:
              schema:
                type:
                - array
                - object
        default:
          $ref: '#/components/responses/Error'
  /channels:
    get:
      operationId: listChannels
      summary: List open channels
      parameters:
      - name: prefix
        in: query
        description: Include only names with this prefix.
        schema:
          type: string
      - name: by
        in: query
        description: id returns names. value and id,occupancy return occupancy as well.
        schema:
          type: string
          enum:
          - id
          - value
          - id,occupancy
      - $ref: '#/components/parameters/limit'
      responses:
        '200':
          description: Success.
          content:
            application/json:
              schema:
                type: array
                items:
                  oneOf:
                  - type: string
                  - $ref: '#/components/schemas/Channel'
        default:
          $ref: '#/components/responses/Error'
  /channels/{channel}:
    parameters:
    - $ref: '#/components/parameters/channel'
    get:
      operationId: getChannel
      summary: Read a channel's occupancy
      parameters:
      - name: explain
        in: query
        description: Add the field explanation. It is ignored for tokens.
        schema:
          type: boolean
      responses:
        '200':
          description: Success.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Channel'
        default:
          $ref: '#/components/responses/Error'
  /channels/{channel}/close:
    parameters:
    - $ref: '#/components/parameters/channel'
    post:
      operationId: closeChannel
      summary: Detach all clients of a channel or those of one user, and refuse attaches
      description: Requires an API key with channel-close on the channel. It replaces an earlier closure for the same clients.
      requestBody:
        required: false
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                client_id: {type: string, minLength: 1, description: Remove only this user. By default the channel is closed for all clients.}
                reason: {type: string, description: Text of at most 256 bytes that the clients receive.}
                duration: {type: string, description: From 1s to 720h. By default the channel stays closed until it is opened.}
            example: {reason: time is up, duration: 24h}
      responses:
        '200':
          description: The nodes that can be reached have detached their clients.
          content:
            application/json:
              schema:
                type: object
                properties:
                  app: {type: string}
                  channel: {type: string}
                  client_id: {type: string}
                  reason: {type: string}
                  closed_ms: {type: integer, description: When the channel was closed.}
                  until_ms: {type: integer, description: When it admits clients again. Absent without a duration.}
        default:
          $ref: '#/components/responses/Error'
  /channels/{channel}/open:
    parameters:
    - $ref: '#/components/parameters/channel'
    post:
      operationId: openChannel
      summary: Admit clients to a channel that was closed
      description: Requires the same key as closing. It also succeeds if the channel is not closed.
      requestBody:
        required: false
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                client_id: {type: string, minLength: 1, description: End the removal of this user instead of the closure of the whole channel.}
      responses:
        '200':
          description: Success.
          content:
            application/json:
              schema:
                type: object
                properties:
                  app: {type: string}
                  channel: {type: string}
                  client_id: {type: string}
        default:
          $ref: '#/components/responses/Error'
  /channels/{channel}/presence:
    parameters:
    - $ref: '#/components/parameters/channel'
    get:
      operationId: getPresence
      summary: List presence members
      parameters:
      - $ref: '#/components/parameters/limit'
      - name: clientId
        in: query
        description: Include only this client.
        schema:
          type: string
      - name: connectionId
        in: query
        description: Include only this connection.
        schema:
          type: string
      responses:
        '200':
          description: Success.
          content:
            application/json:
              schema:
                type: array
                items:
                  $ref: '#/components/schemas/PresenceMessage'
        default:
          $ref: '#/components/responses/Error'
  /channels/{channel}/presence/history:
    parameters:
    - $ref: '#/components/parameters/channel'
    get:
      operationId: getPresenceHistory
      summary: Read presence history
      parameters:
      - $ref: '#/components/parameters/limit'
      - $ref: '#/components/parameters/direction'
      - $ref: '#/components/parameters/start'
      - $ref: '#/components/parameters/end'
      responses:
        '200':
          description: Success.
          content:
            application/json:
              schema:
                type: array
                items:
                  $ref: '#/components/schemas/PresenceMessage'
        default:
          $ref: '#/components/responses/Error'
  /presence:
    get:
      operationId: getPresenceBatch
      summary: List the presence members of several channels
      parameters:
      - name: channels
        in: query
        required: true
        description: Comma-separated channel names.
        schema:
          type: string
        example: chat:a
      - name: separator
        in: query
        description: Separator to use instead of a comma.
        schema:
          type: string
      responses:
        '200':
          description: Success.
          content:
            application/json:
              schema:
                type:
                - array
                - object
        default:
          $ref: '#/components/responses/Error'
  /occupied:
    get:
      operationId: listOccupied
      summary: List occupied channels as of one seq
      parameters:
      - name: prefix
        in: query
        description: Include only names with this prefix.
        schema:
          type: string
      - name: limit
        in: query
        description: Page size.
        schema:
          type: integer
      - name: cursor
        in: query
        description: The next value of the previous page.
        schema:
          type: string
      - name: rule
        in: query
        description: Only the channels that this state rule selects. A page can then be empty although it has a next one.
        schema:
          type: string
      - $ref: '#/components/parameters/cluster'
      - $ref: '#/components/parameters/timeline'
      - name: consistency
        in: query
        description: leader includes everything committed before the request. stale allows an isolated node to respond.
        schema:
          type: string
          enum:
          - leader
          - stale
      responses:
        '200':
          description: Success.
          content:
            application/json:
              schema:
                type: object
                required:
                - as_of
                - channels
                properties:
                  ended_timelines:
                    type: array
                    description: The earlier timelines, each with its last seq. Only on the first page of a request with a rule.
                    items:
                      type: object
                      required: [id, last]
                      properties:
                        id: {type: string}
                        last: {type: integer}
                  cluster: {$ref: '#/components/schemas/ClusterPrefix'}
                  timeline: {$ref: '#/components/schemas/Timeline'}
                  as_of:
                    type: integer
                    description: The seq for which all pages are exact.
                  channels:
                    type: array
                    items:
                      type: object
                      properties:
                        channel:
                          type: string
                        since_ms:
                          type: integer
                        seq:
                          type: integer
                  next:
                    type: string
                    description: Cursor of the next page. Absent on the last page.
        default:
          $ref: '#/components/responses/Error'
  /members:
    get:
      operationId: listMembers
      summary: List the users on all channels as of one seq
      description: Requires member events to be enabled for the app.
      parameters:
      - name: prefix
        in: query
        description: Include only names with this prefix.
        schema:
          type: string
      - name: channel
        in: query
        description: Include only this channel.
        schema:
          type: string
      - name: limit
        in: query
        description: Page size.
        schema:
          type: integer
      - name: cursor
        in: query
        description: The next value of the previous page.
        schema:
          type: string
      - $ref: '#/components/parameters/cluster'
      - $ref: '#/components/parameters/timeline'
      - name: consistency
        in: query
        description: leader includes everything committed before the request. stale allows an isolated node to respond.
        schema:
          type: string
          enum:
          - leader
          - stale
      responses:
        '200':
          description: Success.
          content:
            application/json:
              schema:
                type: object
                required:
                - as_of
                - members
                properties:
                  cluster: {$ref: '#/components/schemas/ClusterPrefix'}
                  timeline: {$ref: '#/components/schemas/Timeline'}
                  as_of:
                    type: integer
                    description: The seq for which all pages are exact.
                  members:
                    type: array
                    items:
                      type: object
                      properties:
                        channel:
                          type: string
                        user:
                          type: string
                        since_ms:
                          type: integer
                        seq:
                          type: integer
                  next:
                    type: string
                    description: Cursor of the next page. Absent on the last page.
        '400':
          $ref: '#/components/responses/Error'
        default:
          $ref: '#/components/responses/Error'
  /events:
    get:
      operationId: getEvents
      summary: Read state events after a seq
      description: 'With Accept: text/event-stream, the response is a stream that starts after Last-Event-ID.'
      parameters:
      - name: after
        in: query
        description: Return events after this seq. 0 starts at the oldest retained event.
        schema:
          type: integer
        example: 0
      - name: limit
        in: query
        description: Maximum number of events.
        schema:
          type: integer
      - name: wait
        in: query
        description: How long to wait for an event, such as 20s.
        schema:
          type: string
      - name: rule
        in: query
        description: Include only the events that this rule selects.
        schema:
          type: string
      - name: types
        in: query
        description: Comma-separated event types to include.
        schema:
          type: string
      - $ref: '#/components/parameters/cluster'
      - $ref: '#/components/parameters/timeline'
      - name: consistency
        in: query
        description: leader includes everything committed before the request. stale allows an isolated node to respond.
        schema:
          type: string
          enum:
          - leader
          - stale
      responses:
        '200':
          description: Success.
          content:
            application/json:
              schema:
                type: object
                required:
                - first
                - last
                - events
                properties:
                  cluster: {$ref: '#/components/schemas/ClusterPrefix'}
                  timeline: {$ref: '#/components/schemas/Timeline'}
                  first:
                    type: integer
                    description: The seq from which all of the app's events are retained.
                  last:
                    type: integer
                    description: The newest seq, or that of the last event if the page has reached about 2 MiB with fewer events than limit.
                  events:
                    type: array
                    items:
                      $ref: '#/components/schemas/Event'
        default:
          $ref: '#/components/responses/Error'
  /stats:
    get:
      operationId: getStats
      summary: Read the app's usage statistics
      parameters:
      - name: unit
        in: query
        description: Length of an interval.
        schema:
          type: string
          enum:
          - minute
          - hour
          - day
          - month
      - $ref: '#/components/parameters/limit'
      - $ref: '#/components/parameters/direction'
      - name: start
        in: query
        description: First interval, as Unix milliseconds or like 2026-01-31:15:04.
        schema:
          type: string
      - name: end
        in: query
        description: Last interval.
        schema:
          type: string
      responses:
        '200':
          description: Success.
          content:
            application/json:
              schema:
                type: array
                items:
                  type: object
        default:
          $ref: '#/components/responses/Error'
  /account/:
    get:
      operationId: getAccountPage
      summary: Get the page on which a customer sees its usage
      description: The page reads an account token from the fragment of its address, as in /account/#token=TOKEN.
      security: []
      responses:
        '200':
          description: Success.
          content:
            text/html:
              schema:
                type: string
        default:
          $ref: '#/components/responses/Error'
  /account/usage:
    get:
      operationId: getOwnUsage
      summary: Read the account's usage, in the format of GET /v1/usage with split=account
      security:
      - accountToken: []
      parameters:
      - name: month
        in: query
        description: A month such as 2026-01. The default is the current month.
        schema:
          type: string
      - name: start
        in: query
        description: Start of another period.
        schema:
          type: string
      - name: end
        in: query
        description: End of that period.
        schema:
          type: string
      - name: timezone
        in: query
        description: The time zone of the period. The default is UTC.
        schema:
          type: string
      - name: rows
        in: query
        description: With periods, the account's usage is divided by plan.
        schema:
          type: string
      - name: ranges
        in: query
        description: With true, the account's channels and connections have their minimum and mean.
        schema:
          type: string
      - name: format
        in: query
        description: json, csv or xlsx.
        schema:
          type: string
      responses:
        '200':
          description: Success.
          content:
            application/json:
              schema:
                type: object
        '401':
          description: The account token is missing, wrong, expired or revoked.
        default:
          $ref: '#/components/responses/Error'
  /account/stats:
    get:
      operationId: getOwnStats
      summary: Read the account's statistics by interval
      security:
      - accountToken: []
      parameters:
      - name: unit
        in: query
        description: minute, hour, day or month.
        schema:
          type: string
      - name: start
        in: query
        description: First interval.
        schema:
          type: string
      - name: end
        in: query
        description: Last interval.
        schema:
          type: string
      - name: limit
        in: query
        description: The most intervals to return, up to 1000.
        schema:
          type: string
      - name: region
        in: query
        description: Only the connections in this region.
        schema:
          type: string
      responses:
        '200':
          description: Success.
          content:
            application/json:
              schema:
                type: array
        '401':
          description: The account token is missing, wrong, expired or revoked.
        default:
          $ref: '#/components/responses/Error'
  /account/statements:
    get:
      operationId: listOwnStatements
      summary: List the account's statements, newest first
      security:
      - accountToken: []
      parameters:
      - name: month
        in: query
        description: Only cycles that began in this month, such as 2026-01.
        schema:
          type: string
      - name: format
        in: query
        description: json (default), csv or xlsx.
        schema:
          type: string
      - name: rows
        in: query
        description: With account, the rows of apps are omitted. With periods, a CSV or Excel export also has one row for each period of a plan.
        schema:
          type: string
      - name: revisions
        in: query
        description: With all, superseded statements are included.
        schema:
          type: string
      - name: id
        in: query
        description: Only this statement.
        schema:
          type: string
      - name: limit
        in: query
        description: The most statements to return.
        schema:
          type: string
      - name: after
        in: query
        description: The field next of the previous page.
        schema:
          type: string
      responses:
        '200':
          description: Success.
          content:
            application/json:
              schema:
                type: object
        '401':
          description: The account token is missing, wrong, expired or revoked.
        default:
          $ref: '#/components/responses/Error'
  /account/limits:
    get:
      operationId: getOwnLimits
      summary: Read the account's plan, limits and remaining quota
      security:
      - accountToken: []
      responses:
        '200':
          description: Success.
          content:
            application/json:
              schema:
                type: object
        '401':
          description: The account token is missing, wrong, expired or revoked.
        default:
          $ref: '#/components/responses/Error'
  /keys/{key}/requestToken:
    parameters:
    - $ref: '#/components/parameters/key'
    post:
      operationId: requestToken
      summary: Issue a token
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                keyName:
                  type: string
                clientId:
                  type: string
                capability:
                  type: string
                  description: A capability as JSON text.
                ttl:
                  type: integer
                  description: Lifetime in milliseconds.
                timestamp:
                  type: integer
                nonce:
                  type: string
                mac:
                  type: string
                  description: Signature. Not needed if the request is authenticated with the key.
            example:
              keyName: demo.root
              clientId: ada
      responses:
        '201':
          description: Success.
          content:
            application/json:
              schema:
                type: object
                required:
                - token
                properties:
                  token:
                    type: string
                  keyName:
                    type: string
                  issued:
                    type: integer
                  expires:
                    type: integer
                  capability:
                    type: string
                  clientId:
                    type: string
        default:
          $ref: '#/components/responses/Error'
  /keys/{key}/revokeTokens:
    parameters:
    - $ref: '#/components/parameters/key'
    post:
      operationId: revokeTokens
      summary: Revoke tokens
      description: Requires a key with revocable_tokens.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required:
              - targets
              properties:
                targets:
                  type: array
                  items:
                    type: string
                issuedBefore:
                  type: integer
                allowReauthMargin:
                  type: boolean
            example:
              targets:
              - clientId:alice
      responses:
        '201':
          description: Success.
          content:
            application/json:
              schema:
                type:
                - array
                - object
        default:
          $ref: '#/components/responses/Error'
  /chat/v4/rooms/{room}/messages:
    parameters:
    - $ref: '#/components/parameters/room'
    post:
      operationId: sendChatMessage
      summary: Send a chat message
      parameters:
      - name: idempotencyKey
        in: query
        description: Requests with the same key are applied once.
        schema:
          type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                text:
                  type: string
                metadata:
                  type: object
                headers:
                  type: object
                clientId:
                  type: string
            example:
              text: Hello
      responses:
        '201':
          description: Success.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ChatMessage'
        default:
          $ref: '#/components/responses/Error'
    get:
      operationId: getChatHistory
      summary: Read the history of a room
      parameters:
      - $ref: '#/components/parameters/limit'
      - $ref: '#/components/parameters/direction'
      - $ref: '#/components/parameters/start'
      - $ref: '#/components/parameters/end'
      responses:
        '200':
          description: Success.
          content:
            application/json:
              schema:
                type: array
                items:
                  $ref: '#/components/schemas/ChatMessage'
        default:
          $ref: '#/components/responses/Error'
  /chat/v4/rooms/{room}/messages/{serial}:
    parameters:
    - $ref: '#/components/parameters/room'
    - $ref: '#/components/parameters/serial'
    get:
      operationId: getChatMessage
      summary: Read a chat message
      responses:
        '200':
          description: Success.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ChatMessage'
        default:
          $ref: '#/components/responses/Error'
    put:
      operationId: updateChatMessage
      summary: Replace a chat message
      parameters:
      - name: idempotencyKey
        in: query
        description: Requests with the same key are applied once.
        schema:
          type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required:
              - message
              properties:
                message:
                  type: object
                  properties:
                    text:
                      type: string
                    metadata:
                      type: object
                    headers:
                      type: object
                description:
                  type: string
                metadata:
                  type: object
                clientId:
                  type: string
            example:
              message:
                text: Edited
      responses:
        '200':
          description: Success.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ChatMessage'
        default:
          $ref: '#/components/responses/Error'
  /chat/v4/rooms/{room}/messages/{serial}/versions:
    parameters:
    - $ref: '#/components/parameters/room'
    - $ref: '#/components/parameters/serial'
    get:
      operationId: getChatVersions
      summary: List the versions of a chat message
      responses:
        '200':
          description: Success.
          content:
            application/json:
              schema:
                type: array
                items:
                  $ref: '#/components/schemas/ChatMessage'
        default:
          $ref: '#/components/responses/Error'
  /chat/v4/rooms/{room}/messages/{serial}/reactions:
    parameters:
    - $ref: '#/components/parameters/room'
    - $ref: '#/components/parameters/serial'
    post:
      operationId: addReaction
      summary: Add a reaction
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required:
              - type
              - name
              properties:
                type:
                  type: string
                  enum:
                  - unique
                  - distinct
                  - multiple
                name:
                  type: string
                count:
                  type: integer
                clientId:
                  type: string
            example:
              type: distinct
              name: like
              clientId: ada
      responses:
        '201':
          description: Success.
          content:
            application/json:
              schema:
                type: object
        default:
          $ref: '#/components/responses/Error'
    delete:
      operationId: removeReaction
      summary: Remove a reaction
      parameters:
      - name: type
        in: query
        required: true
        description: Reaction type.
        schema:
          type: string
          enum:
          - unique
          - distinct
          - multiple
        example: distinct
      - name: name
        in: query
        description: Reaction name.
        schema:
          type: string
        example: like
      - name: clientId
        in: query
        description: The user, if the request uses an API key.
        schema:
          type: string
        example: ada
      responses:
        '200':
          description: Success.
          content:
            application/json:
              schema:
                type: object
                properties:
                  serial:
                    type: string
        default:
          $ref: '#/components/responses/Error'
  /chat/v4/rooms/{room}/messages/{serial}/client-reactions:
    parameters:
    - $ref: '#/components/parameters/room'
    - $ref: '#/components/parameters/serial'
    get:
      operationId: getClientReactions
      summary: Summarize one client's reactions
      parameters:
      - name: forClientId
        in: query
        description: The client. Defaults to the token's client ID.
        schema:
          type: string
        example: ada
      responses:
        '200':
          description: Success.
          content:
            application/json:
              schema:
                type: object
        default:
          $ref: '#/components/responses/Error'
  /chat/v4/rooms/{room}/messages/{serial}/delete:
    parameters:
    - $ref: '#/components/parameters/room'
    - $ref: '#/components/parameters/serial'
    post:
      operationId: deleteChatMessage
      summary: Delete a chat message
      parameters:
      - name: idempotencyKey
        in: query
        description: Requests with the same key are applied once.
        schema:
          type: string
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                description:
                  type: string
                metadata:
                  type: object
                clientId:
                  type: string
            example: {}
      responses:
        '200':
          description: Success.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ChatMessage'
        default:
          $ref: '#/components/responses/Error'
  /chat/v4/rooms/{room}/occupancy:
    parameters:
    - $ref: '#/components/parameters/room'
    get:
      operationId: getRoomOccupancy
      summary: Read a room's occupancy
      responses:
        '200':
          description: Success.
          content:
            application/json:
              schema:
                type: object
                properties:
                  connections:
                    type: integer
                  presenceMembers:
                    type: integer
        default:
          $ref: '#/components/responses/Error'
  /worker-groups:
    get:
      operationId: listWorkerGroups
      summary: List the worker groups on whose prefix the credentials have work or channel-metadata
      responses:
        '200':
          description: Success.
          content:
            application/json:
              schema:
                type: object
                required: [groups]
                properties:
                  groups: {type: array, items: {$ref: '#/components/schemas/WorkerGroup'}}
        default:
          $ref: '#/components/responses/Error'
  /worker-groups/{group}:
    parameters:
    - {name: group, in: path, required: true, example: feeds, schema: {type: string, pattern: '^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$'}}
    put:
      operationId: createWorkerGroup
      summary: Create a worker group, unless it exists with the same prefix
      description: Requires an API key with work on the prefix. Returns 409 if the group has another prefix, and 400 for a prefix in Pusher's spelling.
      requestBody:
        content:
          application/json:
            schema:
              type: object
              required: [prefix]
              properties:
                prefix: {type: string}
                wake: {type: array, maxItems: 30, items: {type: string}, description: 'The names of the messages that start a job. If the group has workers, these must be their names.'}
            example: {prefix: 'feed:'}
      responses:
        '200':
          description: Success.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/WorkerGroup'
        default:
          $ref: '#/components/responses/Error'
    get:
      operationId: getWorkerGroup
      summary: Get a group's counts, for autoscalers
      description: Returns 503 if a quorum cannot confirm the counts.
      responses:
        '200':
          description: Success.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/WorkerGroup'
        '404':
          description: The group does not exist, or the credentials may not read it.
        default:
          $ref: '#/components/responses/Error'
    delete:
      operationId: deleteWorkerGroup
      summary: Delete a worker group
      description: Returns 409 while the group has workers. Final runs that are waiting are discarded.
      responses:
        '200':
          description: Success.
          content:
            application/json:
              schema:
                type: object
        '404':
          description: The group does not exist.
        default:
          $ref: '#/components/responses/Error'
  /worker-groups/{group}/details:
    parameters:
    - {name: group, in: path, required: true, example: feeds, schema: {type: string, pattern: '^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$'}}
    get:
      operationId: getWorkerGroupDetails
      summary: Get a group's counts, workers, channels and recent failures
      parameters:
      - {name: limit, in: query, description: How many assigned and how many waiting channels to list., schema: {type: integer, default: 100, maximum: 10000}}
      - {name: channel, in: query, description: List only this channel., schema: {type: string}}
      responses:
        '200':
          description: Success.
          content:
            application/json:
              schema:
                allOf: [{$ref: '#/components/schemas/WorkerGroup'}]
                type: object
                required: [worker_list, channels, recent_failures]
                properties:
                  worker_list:
                    type: array
                    items:
                      type: object
                      properties:
                        id: {type: string}
                        capacity: {type: integer}
                        assigned: {type: integer}
                        draining: {type: boolean}
                        lease_ms: {type: integer}
                        joined_ms: {type: integer}
                        final_run: {type: boolean}
                        max_runtime_ms: {type: integer}
                        max_attempts: {type: integer}
                        failing: {type: boolean, description: 'New jobs keep failing on it, so it gets only trials while the group has a healthy worker.'}
                  channels:
                    type: array
                    items:
                      type: object
                      properties:
                        channel: {type: string}
                        state: {type: string, enum: [waiting, running, stopping, reoccupied, backoff, finished, final_waiting, final_running, final_backoff, checking, ending, none]}
                        worker: {type: string}
                        fencing_token: {type: integer}
                        since_ms: {type: integer}
                        failures: {type: integer}
                        retry_ms: {type: integer}
                        error: {type: string, description: Of the channel's last failure.}
                        deadline_ms: {type: integer, description: When the session ends.}
                        ready: {type: boolean, description: The job has said that it is ready.}
                        terms: {$ref: '#/components/schemas/Terms'}
                        ended: {type: string, enum: [max_runtime, max_attempts, stopped], description: Why the cluster has ended the job.}
                        final_run: {type: boolean, description: 'It is a final run. Without this field, a state final_* is a job that answers messages on a vacant channel.'}
                        position: {type: integer, description: 'The place in the queue, as in JobState.'}
                        idle: {type: boolean, description: 'It has no job, and a question would start one.'}
                  recent_failures:
                    type: array
                    items:
                      type: object
                      properties:
                        time_ms: {type: integer}
                        worker: {type: string}
                        channel: {type: string}
                        error: {type: string}
                        during: {type: string, enum: [stop, final_run], description: Present if the job failed while it was saving.}
        '404':
          description: The group does not exist, or the credentials may not read it.
        default:
          $ref: '#/components/responses/Error'
  /worker-groups/{group}/channels/{channel}:
    parameters:
    - {name: group, in: path, required: true, example: feeds, schema: {type: string, pattern: '^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$'}}
    - {name: channel, in: path, required: true, example: 'feed:1', description: 'The percent-encoded name, which must have the prefix of the group.', schema: {type: string}}
    put:
      operationId: setTerms
      summary: Set a channel's deadline, data or vacated delay
      description: >-
        Requires an API key with work on the group's prefix. An omitted field keeps its value, and null removes it.
        A later deadline extends a running job, and starts a new one if the time had run out.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                deadline_ms: {type: [integer, 'null'], description: 'When the session ends, in Unix milliseconds and at most a year ahead.'}
                data: {description: Any JSON value of up to 4 KiB for the channel's jobs.}
                vacated_delay: {type: [string, 'null'], description: 'A duration from 0s to 1h, in place of that of the namespace.'}
            example: {data: {size: large}, vacated_delay: 30s}
      responses:
        '200':
          description: The state of the job and the terms after the change.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/JobState'
        '404':
          description: The group does not exist.
        '409':
          description: The terms of the app would exceed 16 MiB or a million channels, or the request omits data that has expired.
        default:
          $ref: '#/components/responses/Error'
    get:
      operationId: getTerms
      summary: Read a channel's terms and the state of its job
      description: Requires an API key with work on the group's prefix.
      responses:
        '200':
          description: The field terms is absent if the channel has none.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/JobState'
        '404':
          description: The group does not exist.
        default:
          $ref: '#/components/responses/Error'
    delete:
      operationId: deleteTerms
      summary: Remove a channel's terms
      description: Requires an API key with work on the group's prefix. It also succeeds if the channel has none.
      responses:
        '200':
          description: The state of the job after the change.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/JobState'
        '404':
          description: The group does not exist.
        default:
          $ref: '#/components/responses/Error'
  /worker-groups/{group}/channels/{channel}/ready:
    parameters:
    - {name: group, in: path, required: true, example: feeds, schema: {type: string, pattern: '^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$'}}
    - {name: channel, in: path, required: true, example: 'feed:1', description: 'The percent-encoded name, which must have the prefix of the group.', schema: {type: string}}
    post:
      operationId: markJobReady
      summary: Tell a channel's viewers that its job is ready
      description: Requires an API key with work on the group's prefix. Viewers receive the value with the state until the job ends.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [fencing_token]
              properties:
                fencing_token: {type: integer}
                value: {description: 'Any JSON value of up to 4 KiB. If it is omitted or null, it is true.'}
                sequence: {type: integer, description: The request changes nothing unless this is above that of the job's previous one.}
            example: {fencing_token: 1797610919428002, value: {port: 7001}, sequence: 1}
      responses:
        '200':
          description: The state of the job after the change.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/JobState'
        '404':
          description: The group does not exist.
        '409':
          description: The job has ended, or the values of the app's jobs would exceed 16 MiB.
        default:
          $ref: '#/components/responses/Error'
  /worker-groups/{group}/channels/{channel}/stop:
    parameters:
    - {name: group, in: path, required: true, example: feeds, schema: {type: string, pattern: '^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$'}}
    - {name: channel, in: path, required: true, example: 'feed:1', description: 'The percent-encoded name, which must have the prefix of the group.', schema: {type: string}}
    post:
      operationId: stopJob
      summary: End a channel's job until the channel is next occupied
      description: >-
        Requires an API key with work on the group's prefix. The response does not wait for the worker to stop.
        If the job has already ended or is a final run, nothing changes.
      responses:
        '200':
          description: The state of the job after the change.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/JobState'
        '404':
          description: The group does not exist.
        default:
          $ref: '#/components/responses/Error'
  /worker-groups/{group}/channels/{channel}/start:
    parameters:
    - {name: group, in: path, required: true, example: feeds, schema: {type: string, pattern: '^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$'}}
    - {name: channel, in: path, required: true, example: 'feed:1', description: 'The percent-encoded name, which must have the prefix of the group.', schema: {type: string}}
    post:
      operationId: startJob
      summary: Start a channel's job again after it has ended
      description: >-
        Requires an API key with work on the group's prefix. The job's limits begin again.
        If it has not ended, nothing changes.
      responses:
        '200':
          description: The state of the job after the change.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/JobState'
        '404':
          description: The group does not exist.
        '409':
          description: The channel is vacant, or the deadline of its terms has passed.
        default:
          $ref: '#/components/responses/Error'
  /worker-groups/{group}/workers/{worker}:
    parameters:
    - {name: group, in: path, required: true, example: feeds, schema: {type: string, pattern: '^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$'}}
    - {name: worker, in: path, required: true, example: host-1, description: No two running processes may share an ID., schema: {type: string}}
    post:
      operationId: pollAssignments
      summary: Join a group, renew the lease, release assignments and receive changes
      description: >-
        Requires an API key with work on the group's prefix. After status 410, stop all jobs and send cursor 0. Requests can be repeated
        and can overlap. They count toward apiRequestRate, but a worker that has joined can always make four in each eighth of its lease.
      parameters:
      - {name: receipts, in: query, schema: {type: boolean}, description: 'The jobs record their positions. Otherwise, later jobs skip the messages from their time.'}
      - name: finish_ms
        in: query
        schema: {type: integer, minimum: 0}
        description: >-
          With receipts, for how long the jobs finish their messages after a stop. The worker then accepts follow-up jobs. Values above a day count as a day.
      - {name: reads, in: query, schema: {type: boolean}, description: 'With finish_ms, the handler reads messages, so vacated channels need follow-up jobs until they are settled.'}
      - {name: answers, in: query, schema: {type: boolean}, description: 'With wake, the worker needs no job for a channel without a question.'}
      - {name: cancel, in: query, schema: {type: string, default: cancel}, description: 'The name of the messages that cancel questions. Such a message ends the backoff of its channel.'}
      requestBody:
        content:
          application/json:
            schema:
              type: object
              properties:
                cursor: {type: integer, description: 'The cursor of the last response, or 0 if the worker runs nothing.'}
                prefix: {type: string, description: 'With cursor 0, creates the group or checks its prefix.'}
                wake: {type: array, maxItems: 30, items: {type: string}, description: 'With cursor 0, the names of the messages that start a job on a channel without one. It needs receipts and finish_ms.'}
                capacity: {type: integer, default: 100, minimum: 1, maximum: 100000, description: 'With cursor 0, omitting it causes a notice.'}
                lease_ms: {type: integer, default: 8000, minimum: 2000, maximum: 240000, description: Applies when the worker joins.}
                max_runtime_ms: {type: integer, minimum: 1000, maximum: 31536000000, description: 'With cursor 0, ends the work on a channel this long after its first start.'}
                max_attempts: {type: integer, minimum: 1, maximum: 1000000, description: 'With cursor 0, ends the work on a channel when this many of its jobs have failed or were lost.'}
                draining: {type: boolean, description: Take no new assignments from now on.}
                final_run:
                  type: boolean
                  description: >-
                    Take final runs. A vacated channel then gets one unless its job is released as finished. Applies when the worker joins.
                wait: {type: boolean, description: 'Wait for a change, for up to an eighth of the lease.'}
                release:
                  type: array
                  maxItems: 1000
                  items:
                    type: object
                    required: [fencing_token]
                    properties:
                      fencing_token: {type: integer}
                      outcome:
                        type: string
                        enum: [released, finished, failed]
                        default: released
                        description: >-
                          After a stop or a final run, finished means that the job has saved its work, and failed is logged and counted.
                          With cursor 0, finished is treated as released.
                      error: {type: string, description: The first 256 bytes are kept.}
                      progress: {type: boolean, description: 'The job has acknowledged a message, which resets the backoff. Only for assignments with receipts.'}
                      blocked: {type: boolean, description: 'The last write was not confirmed, so the attempt that the job has recorded does not count.'}
                      settled: {type: boolean, description: 'The job leaves no message unanswered, which finished implies. Send it only after a response with finishing.'}
            example: {prefix: 'feed:', capacity: 50, cursor: 0, wait: true}
      responses:
        '200':
          description: Success.
          content:
            application/json:
              schema:
                type: object
                required: [cursor, lease_ms, start, stop]
                properties:
                  cursor: {type: integer}
                  lease_ms: {type: integer, description: Counts from when the request was sent.}
                  start: {type: array, items: {$ref: '#/components/schemas/Assignment'}}
                  stop: {type: array, items: {$ref: '#/components/schemas/Assignment'}, description: Their tokens stay valid until they are released.}
                  deadlines:
                    type: array
                    description: The jobs whose deadlines have changed. Ignore it unless the cursor is above yours.
                    items:
                      type: object
                      properties:
                        fencing_token: {type: integer}
                        deadline_ms: {type: integer, description: 0 if the job no longer has one.}
                  finishing: {type: boolean, description: 'The cluster has accepted finish_ms.'}
                  crowded: {type: boolean, description: 'A question waits for a place, so idle jobs should end.'}
                  notice: {type: string, description: 'A warning to show to the operator, in the response to cursor 0.'}
                  nodes: {type: array, items: {type: string}, description: 'The client addresses of all nodes, if the request was sent directly to one of them.'}
        '404':
          description: The group does not exist.
        default:
          $ref: '#/components/responses/Error'
    delete:
      operationId: leaveWorkerGroup
      summary: Leave a group after stopping all jobs, so that their channels move immediately
      responses:
        '200':
          description: Success.
          content:
            application/json:
              schema:
                type: object
        '404':
          description: The group does not exist.
        default:
          $ref: '#/components/responses/Error'
  /jobs/stream:
    get:
      operationId: streamJobMessages
      summary: Receive the messages of all jobs of a worker
      description: >-
        Requires an API key with work, and counts as one connection. Each line is a JSON object with a type, or an empty heartbeat. The first is
        opened, with the session, and the last is closed, possibly with an error. The others, except for erased, name a reader. A message has serial, name, data,
        encoding, extras (as JSON text), client_id, time_ms and origin. user is true unless a backend has published it.
        skipped has a serial up to which nothing more was selected. live follows the backlog.
        expired means that the history does not reach back to after, which is usual on idle channels, and gap that later messages may have been
        missed. After detached, attach a new reader. refused is permanent. deleted has the serial of a deleted message. erased selects the messages
        whose origin, which has the form TIME:SENDER, is not later than its time_ms. If it has a channel or a sender, those must match too. A new stream
        repeats the erasures of the last five minutes.
      responses:
        '200':
          description: Success.
          content:
            application/x-ndjson:
              schema: {type: string}
        default:
          $ref: '#/components/responses/Error'
  /jobs/attach:
    post:
      operationId: attachJobReaders
      summary: Add readers to a stream on any node, and remove others
      description: The stream's key needs work and subscribe on the channels. Results arrive on the stream. The request can be repeated.
      requestBody:
        content:
          application/json:
            schema:
              type: object
              required: [session]
              properties:
                session: {type: string}
                detach: {type: array, maxItems: 200, items: {type: string}}
                attach:
                  type: array
                  maxItems: 200
                  items:
                    type: object
                    required: [reader, channel, group, after]
                    properties:
                      reader: {type: string, description: An ID that is new on this stream.}
                      channel: {type: string}
                      group: {type: string, description: The writes of this group are omitted.}
                      after: {type: string}
                      names: {type: array, maxItems: 32, items: {type: string}, description: The default is all names.}
            example: {session: from-the-stream, attach: [{reader: '1', channel: 'chat:a', group: agents, after: '1797610919000', names: [question]}]}
      responses:
        '200':
          description: Success.
          content:
            application/json:
              schema: {type: object}
        '404':
          description: The stream has ended.
        default:
          $ref: '#/components/responses/Error'
  /jobs/write:
    post:
      operationId: writeJobs
      summary: Reply, publish and record positions for several jobs
      description: >-
        Requires the API key that has received the assignments. The writes run concurrently. Each gets one line with its id, and either an error or the
        next position. For open, gap says that messages may have expired while the channel had no job. For append, lost says that the draft is gone or may be
        incomplete; send begin with the whole text. Code 40009 means that the message exceeds messageSize. Messages count toward the message rates,
        and the request does not count toward apiRequestRate. Retry an error with the status 429 or 5xx, which here includes unavailable hooks.
        A monthly quota or persist_app_bytes refuses the parts of an answer with status 403.
      requestBody:
        content:
          application/json:
            schema:
              type: object
              properties:
                writes:
                  type: array
                  maxItems: 200
                  items:
                    type: object
                    required: [op, id, token]
                    properties:
                      op:
                        type: string
                        enum: [open, save, publish, publish_many, begin, append, reply, cancel, interrupt, fail]
                        description: >-
                          save only records the position, and publish uses only its question and origin. begin creates or restarts a draft. reply has the whole text, and
                          closes the draft if there is one. cancel and interrupt close it as it is. fail publishes a notice.
                          reply, cancel and fail acknowledge the question. If the draft is gone, begin, reply, cancel and interrupt create a message that replaces it.
                      id: {type: string, maxLength: 64, description: 'Random, and the same in a retry.'}
                      token: {type: string, description: That of the assignment.}
                      overdue: {type: boolean, description: Requests priority after two seconds of retries.}
                      position:
                        type: object
                        properties:
                          after: {type: string, description: The last acknowledged serial.}
                          question: {type: string}
                          attempts: {type: integer}
                          draft: {type: string, description: Opaque; return it unchanged.}
                          replaces: {type: string, description: The lost message that the draft replaces.}
                          origin: {type: string, description: 'That of the question, so that erasing it also erases this write.'}
                      name: {type: string}
                      data: {type: string}
                      encoding: {type: string, enum: [json, base64]}
                      messages:
                        type: array
                        maxItems: 500
                        description: For publish_many, which publishes all of them or none. The limit messageSize applies to their sum.
                        items:
                          type: object
                          properties:
                            name: {type: string}
                            data: {type: string}
                            encoding: {type: string, enum: [json, base64]}
            example: {writes: [{op: open, id: Zk3vQ9xT1mPa, token: from-the-assignment}]}
      responses:
        '200':
          description: Success.
          content:
            application/x-ndjson:
              schema: {type: string}
        default:
          $ref: '#/components/responses/Error'
  /jobs/turns:
    post:
      operationId: listJobTurns
      summary: Read the questions before a message, with their final replies
      description: >-
        Requires the API key that has received the assignment, with subscribe on its channel. The request counts toward apiRequestRate with
        priority, and the returned messages count as history.
      requestBody:
        content:
          application/json:
            schema:
              type: object
              required: [token, before]
              properties:
                token: {type: string, description: That of the assignment.}
                before: {type: string, description: The serial of the current message.}
                names: {type: array, maxItems: 32, items: {type: string}, description: The names of questions. The default is all names.}
                cancel: {type: string, description: A name that is never a question.}
                limit: {type: integer, default: 20, minimum: 1, maximum: 1000, description: The newest turns are returned.}
                published: {type: boolean, description: Also return the messages of the write publish.}
            example: {token: from-the-assignment, before: '01797610919000-000@abcdefghij:000', names: [question], limit: 20}
      responses:
        '200':
          description: Success.
          content:
            application/json:
              schema:
                type: object
                required: [turns, more, expired]
                properties:
                  turns:
                    type: array
                    description: Oldest first. Deleted and erased messages are omitted.
                    items:
                      type: object
                      required: [question, status]
                      properties:
                        question: {type: object, description: 'A message as in /jobs/stream, without reader and origin.'}
                        status: {type: string, enum: [complete, cancelled, failed, unanswered]}
                        reply: {type: object, description: 'Likewise. A cancelled turn has the partial text, and a failed one has no reply.'}
                        published: {type: array, items: {type: object}, description: 'What the group has published for the question, oldest first.'}
                  published: {type: array, items: {type: object}, description: The same for the current message. It is present whenever it was requested.}
                  more: {type: boolean, description: 'Older turns may exist beyond limit, beyond 4 MiB, or behind 32 pages of history.'}
                  expired: {type: boolean, description: 'The history has ended, and older messages are known to have expired or exceeded a limit.'}
        '401':
          description: The token is invalid.
        default:
          $ref: '#/components/responses/Error'
components:
  securitySchemes:
    accountToken:
      type: http
      scheme: bearer
      description: A token from POST /v1/accounts/{account}/tokens of the control API.
    key:
      type: http
      scheme: basic
      description: An API key. The user name is APP.KEY, and the password is the secret.
    token:
      type: http
      scheme: bearer
  parameters:
    channel:
      name: channel
      in: path
      required: true
      description: The URL-encoded channel name.
      schema:
        type: string
      example: chat:a
    room:
      name: room
      in: path
      required: true
      description: The URL-encoded room name.
      schema:
        type: string
      example: lobby
    serial:
      name: serial
      in: path
      required: true
      description: The serial of a message.
      schema:
        type: string
    key:
      name: key
      in: path
      required: true
      description: The key name, APP.KEY.
      schema:
        type: string
      example: demo.root
    limit:
      name: limit
      in: query
      description: Page size.
      schema:
        type: integer
        minimum: 1
        maximum: 1000
        default: 100
    cluster:
      name: cluster
      in: query
      description: The cluster value of an earlier response. Another cluster, such as a restored one, refuses the request with code 40011.
      schema:
        type: string
    timeline:
      name: timeline
      in: query
      description: The timeline value of the previous response. If the log has lost the requested position, the request is refused with code 40011.
      schema:
        type: string
    direction:
      name: direction
      in: query
      description: Sort order.
      schema:
        type: string
        enum:
        - backwards
        - forwards
    start:
      name: start
      in: query
      description: Start of the time range, in Unix milliseconds. ISO 8601 is also accepted.
      schema:
        type: integer
    end:
      name: end
      in: query
      description: End of the time range, in Unix milliseconds. ISO 8601 is also accepted.
      schema:
        type: integer
  responses:
    Error:
      description: The request failed.
      content:
        application/json:
          schema:
            type: object
            properties:
              error:
                type: object
                properties:
                  code:
                    type: integer
                  statusCode:
                    type: integer
                  message:
                    type: string
  schemas:
    ClusterPrefix:
      type: string
      description: The first 8 characters of the cluster ID, which changes with a restore. It is also in the header X-Innkeeper-Cluster.
    Timeline:
      type: string
      description: The prefix of the IDs of new events, which changes with a full restart or a restore. A stream has it in the header X-Innkeeper-Timeline.
    WorkerGroup:
      type: object
      required: [app, id, prefix, workers, capacity, assigned, waiting, total, finished, failed]
      properties:
        app: {type: string}
        id: {type: string}
        prefix: {type: string}
        workers: {type: integer}
        capacity: {type: integer, description: Of the workers that are not draining.}
        assigned: {type: integer}
        waiting: {type: integer, description: 'Channels that wait for capacity, a backoff or their previous holder.'}
        total: {type: integer, description: The sum of assigned and waiting.}
        finished: {type: integer, description: Occupied channels whose job has finished.}
        failed: {type: integer, description: Failed jobs and expired leases so far.}
        limited_by: {type: string, description: The app or account whose limit on assignments makes channels wait., examples: [app/demo]}
        final_runs: {type: integer, description: The part of total that consists of final runs and follow-up jobs. Absent if 0.}
        wake: {type: array, items: {type: string}, description: The names of the messages that start a job. Absent if there are none.}
        terms: {type: integer, description: The channels that have terms. Absent if 0.}
        failing_workers: {type: integer, description: Workers on which new jobs keep failing. Absent if 0.}
        failed_saves: {type: integer, description: The part of failed that happened during a stop or a final run. Absent if 0.}
    Assignment:
      type: object
      required: [channel, fencing_token]
      properties:
        channel: {type: string}
        final_run: {type: boolean, description: 'The channel is vacant. The job must save its work and then exit, because no stop follows unless the channel is occupied again.'}
        fencing_token: {type: integer}
        since_ms: {type: integer, description: 'When the channel became occupied. For a worker with final_run, the start of the oldest occupancy that was not saved. Only in start.'}
        after: {type: string, description: 'The value of the channel parameter after that starts up to a minute before since_ms. Only in start.'}
        token: {type: string, description: 'A passive token for the channel, valid until the assignment ends. Only in start.'}
        receipts: {type: boolean, description: The token is valid for /jobs/write.}
        key_seed: {type: string, description: 'Identifies the cluster, app, group and channel in idempotency keys. Only in start.'}
        failures: {type: integer, description: How many jobs of the channel have failed or were lost in a row.}
        vacated: {type: boolean, description: 'A follow-up job. The channel is vacant, so the job must answer the remaining messages and end. Only in start.'}
        reoccupied: {type: boolean, description: 'The channel is occupied again, and another job follows the release. Only in stop, and with finishing.'}
        deadline_ms: {type: integer, description: 'When the session ends, in Unix milliseconds of cluster time. Only in start.'}
        data: {description: The data of the channel's terms. Only in start.}
        reason: {type: string, enum: [max_runtime, stopped], description: 'The job must stop immediately, without finishing its messages. Only in stop.'}
    JobState:
      type: object
      required: [channel, group, state, time_ms]
      properties:
        channel: {type: string}
        group: {type: string}
        state: {type: string, enum: [waiting, running, retrying, ended]}
        reason: {type: string, description: 'vacant, failed, worker_lost, finished, idle, max_runtime, max_attempts or stopped. Later versions may add others.'}
        time_ms: {type: integer, description: 'When the state began, or 0 for a vacant channel without a job.'}
        position: {type: integer, description: 'The place in the queue, from 1. Above 20, it is rounded up to one significant digit.'}
        deadline_ms: {type: integer, description: When the session ends. Absent in the state ended.}
        ready: {description: The value with which the running job has said that it is ready.}
        terms: {$ref: '#/components/schemas/Terms'}
    Terms:
      type: object
      properties:
        deadline_ms: {type: integer}
        data: {description: Only in the responses of the three operations on terms.}
        vacated_delay: {type: string, examples: [1m30s]}
        expires_ms: {type: integer, description: When the terms expire unless they are used again. The channel then still gets no job. Absent without a deadline or while the channel is occupied or has a job.}
    Message:
      type: object
      properties:
        id:
          type: string
          description: Publishes with the same ID are applied once.
        name:
          type: string
        data:
          description: The payload.
        encoding:
          type: string
        clientId:
          type: string
        connectionId:
          type: string
        extras:
          type: object
        timestamp:
          type: integer
        serial:
          type: string
        action:
          type: integer
          description: 0 create, 1 update, 2 delete, 5 append, 6 patch.
        version:
          type: object
          description: In a change, its field sequence must be one more than that of the message, or absent.
        patches:
          type: object
          description: The operations of a patch, in the arrays data and extras.headers.
    PresenceMessage:
      type: object
      properties:
        id:
          type: string
        action:
          type: integer
          description: 1 present, 2 enter, 3 leave, 4 update.
        clientId:
          type: string
        connectionId:
          type: string
        data:
          description: The member's data.
        encoding:
          type: string
        timestamp:
          type: integer
    Annotation:
      type: object
      required:
      - type
      properties:
        action:
          type: integer
          description: 0 create, 1 delete.
        type:
          type: string
        name:
          type: string
        count:
          type: integer
        clientId:
          type: string
        serial:
          type: string
        messageSerial:
          type: string
        timestamp:
          type: integer
    BatchSpec:
      type: object
      required:
      - channels
      - messages
      properties:
        channels:
          oneOf:
          - type: string
          - type: array
            items:
              type: string
        messages:
          oneOf:
          - $ref: '#/components/schemas/Message'
          - type: array
            items:
              $ref: '#/components/schemas/Message'
    Channel:
      type: object
      required:
      - channelId
      - status
      properties:
        channelId:
          type: string
        explanation:
          type: object
          description: Why the channel is occupied, or why it was vacated.
          properties:
            occupied:
              type: boolean
            jobs:
              type: array
              description: The channel's job in each worker group whose prefix it has, with group, state and worker. Without a worker, reason says why.
              items:
                type: object
            closure:
              type: object
              description: Present while the backend has closed the channel, with closed_ms, reason, and until_ms if it has a duration.
            removed:
              type: object
              description: Present while users are removed from the channel, with their total. If the key may subscribe to the channel, latest has up to 100 closures with client_id, newest first.
            occupied_since_ms:
              type: integer
            attached:
              type: integer
            attachments:
              type: array
              description: Up to 20, if the key may subscribe to the channel.
              items:
                type: object
            incomplete:
              type: boolean
              description: A node did not respond.
            vacated:
              type: object
              description: Present while the channel is occupied without subscribers.
              properties:
                in_ms:
                  type: integer
                reason:
                  type: string
                  enum: [delay, reconnect, failover, restart]
                clients:
                  type: integer
                  description: The number of clients that are expected back, if it is known.
                text:
                  type: string
                setting:
                  type: string
                  description: The setting that determines the wait, such as loss_grace.
                cause:
                  type: string
                  description: What has caused the wait. It has the values of an event's reason.
                left_ms:
                  type: integer
                  description: When the last subscriber left.
            events:
              type: array
              description: >-
                For a vacant channel, the last four retained state events, oldest first. If the key may subscribe to the channel, also the
                last four member_removed events. They have the fields of an Event except for id, app and channel.
              items:
                type: object
        status:
          type: object
          properties:
            isActive:
              type: boolean
            occupancy:
              type: object
              properties:
                metrics:
                  type: object
                  properties:
                    connections:
                      type: integer
                    publishers:
                      type: integer
                    subscribers:
                      type: integer
                    presenceConnections:
                      type: integer
                    presenceMembers:
                      type: integer
                    presenceSubscribers:
                      type: integer
                    presenceUsers:
                      type: integer
                      description: The distinct client IDs among the members. It can be absent during an upgrade.
    Event:
      type: object
      required:
      - id
      - seq
      - type
      properties:
        id:
          type: string
          description: Stable across redeliveries.
        seq:
          type: integer
        app:
          type: string
        channel:
          type: string
        type:
          type: string
          description: occupied, vacated or another type. Ignore unknown types.
        time_ms:
          type: integer
        ends:
          type: integer
          description: In a vacated event, the seq of the matching occupied event.
        left_ms:
          type: integer
          description: In a vacated or member_removed event, when the last subscriber or the user left. After a failure, it is an upper bound. A job_ended event has it if the channel was vacated during the job.
        reason:
          type: string
          description: >-
            With left_ms: goodbye, connection_lost, disconnected, proxy_restart, node_shutdown, node_failure, cluster_outage or unknown.
            Treat other values as unknown. In job_ended and session_ended, it says why the job or session has ended.
        group: {type: string, description: 'In job_started and job_ended, like the following fields. Of these, session_ended has only the group.'}
        worker: {type: string}
        fencing_token: {type: integer}
        vacant: {type: boolean, description: The job is a final run or a follow-up job.}
        started_ms: {type: integer}
        ended_ms: {type: integer, description: Only in job_ended.}
        duration_ms: {type: integer, description: 'Only in job_ended. How long the job has run. It includes only a bounded part of each outage of the cluster.'}
    ChatMessage:
      type: object
      required:
      - serial
      properties:
        serial:
          type: string
        clientId:
          type: string
        text:
          type: string
        metadata:
          type: object
        headers:
          type: object
        action:
          type: string
        timestamp:
          type: integer
        version:
          type: object
        reactions:
          type: object
