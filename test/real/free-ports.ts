// Allocates ports for daemons that need theirs before they start. No other process takes a port
// between allocation and use, because the runner gives each process its own block, below the
// ephemeral port range.

import { createServer } from 'node:net'

const [first = 10_000, last = 29_999] =
  process.env['GRIDNODE_TEST_PORTS']?.split('-').map(Number) ?? []
/** Each process starts its search at a different offset. */
let tried = process.pid * 17

/** Each call returns a different port until the block is exhausted. */
export async function freePort(): Promise<number> {
  for (let left = last - first; left >= 0; left--) {
    const port = first + (tried++ % (last - first + 1))
    if (await isFree(port)) return port
  }
  throw new Error(`no port from ${first} to ${last} is free`)
}

export async function freePorts(count: number): Promise<number[]> {
  const ports: number[] = []
  while (ports.length < count) ports.push(await freePort())
  return ports
}

async function isFree(port: number): Promise<boolean> {
  const server = createServer()
  const free = await new Promise<boolean>((resolve) => {
    server.once('error', () => resolve(false))
    server.listen(port, '127.0.0.1', () => resolve(true))
  })
  await new Promise((resolve) => server.close(resolve))
  return free
}
