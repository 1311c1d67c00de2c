name: Feature request
description: Innkeeper lacks something that you need.
labels: [enhancement]
body:
- type: textarea
  id: goal
  attributes:
    label: Goal
    description: What do you want to achieve, and what do you do today instead?
  validations:
    required: true
- type: textarea
  id: proposal
  attributes:
    label: Proposal
    description: How should it work? If Ably, Centrifugo or Pusher has this feature, link to its documentation.
