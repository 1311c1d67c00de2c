name: Bug report
description: Something does not work as the manual says.
labels: [bug]
body:
- type: markdown
  attributes:
    value: Do not report a vulnerability here. Follow the [security policy](../security/policy) instead.
- type: input
  id: version
  attributes:
    label: Version
    description: The output of `innkeeper version`.
  validations:
    required: true
- type: textarea
  id: problem
  attributes:
    label: Problem
    description: The steps to reproduce it, the result, and the result that you expected.
  validations:
    required: true
- type: input
  id: client
  attributes:
    label: Client
    description: The SDK and its version, and any proxy in front of the nodes.
- type: textarea
  id: configuration
  attributes:
    label: Configuration
    description: Remove keys, tokens and other secrets first.
    render: yaml
- type: textarea
  id: status
  attributes:
    label: Status and log
    description: The output of `innkeeper cluster status`, and the relevant log lines.
    render: text
