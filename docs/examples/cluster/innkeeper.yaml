# Shared configuration of the three nodes. The run script passes their addresses and data directories as flags.
node:
  bootstrap_expect: 3
apps:
- id: demo
  keys:
  - {key: "demo.root:secret", capability: {"[*]*": ["*"]}}
log: {level: error}
