// The HTTP module of Node.js. An ES import would take more than half of a command's startup time,
// because it evaluates every export and thereby loads a complete web client.

export const http = process.getBuiltinModule('node:http')
