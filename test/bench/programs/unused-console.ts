// Prints the memory in bytes that an unused web console adds to a daemon, and the number of timers
// that it keeps active. Modules that the other sockets also need are loaded first.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { endpoints } from '../../../node/api/endpoints/table.ts'
import type { Services } from '../../../node/api/services.ts'
import type { Config } from '../../../node/config/config.ts'
import { socketGate } from '../../../node/http/authentication.ts'
import { startServer } from '../../../node/http/server.ts'
import { createLogger } from '../../../node/system/logger.ts'
import type { Opened } from '../../../node/system/opened.ts'

const directory = mkdtempSync(join(tmpdir(), 'gridnode-bench-'))
const logger = createLogger({
  sink: process.stderr,
  level: 'error',
  readable: true,
  linesPerSecondMax: 10,
})
const node = {
  self: { site: 'a.example' },
  networkKey: { publicKey: new Uint8Array(32) },
  logins: {},
  metrics: { addListener: () => undefined },
} as unknown as Services
const other = await startServer({
  socketPath: join(directory, 'node.sock'),
  socketMode: 0o600,
  endpoints,
  node,
  logger,
  gate: socketGate({ isAdmin: true, watch: () => undefined }),
})

const look = (): readonly [number, number] => {
  for (let time = 0; time < 3; time++) globalThis.gc!()
  const { heapUsed, external } = process.memoryUsage()
  const timers = process.getActiveResourcesInfo().filter((kind) => kind === 'Timeout').length
  return [heapUsed + external, timers]
}

const [bytes, timers] = look()
const servers: { stop(): unknown }[] = []
const { openConsole } = await import('../../../node/console/listener.ts')
const config = {
  console: { socketMode: 0o600, url: '', frames: [], listen: 'off' },
  api: { remote: false },
  limits: { consoleConnectionsMax: 64 },
} as unknown as Config
const opened = { add: (one: { stop(): unknown }) => servers.push(one) } as unknown as Opened
await openConsole({ directory, config, opened, logger }, node)
const [bytesNow, timersNow] = look()
console.log(JSON.stringify({ bytes: bytesNow - bytes, timers: timersNow - timers }))
for (const one of [...servers, other]) await one.stop()
rmSync(directory, { recursive: true })
