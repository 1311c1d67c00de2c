package recorder

// TableTaken names the node that meters. It holds no usage.
const TableTaken = tableTaken
