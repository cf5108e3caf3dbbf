// Checks that the node can listen on its addresses. This comes first, because the rest of a start
// takes seconds.

import { createServer } from 'node:net'

/** @throws an Error `listen` that says what to do */
export async function requireFreePorts(listen: readonly string[]): Promise<void> {
  for (const address of listen) {
    const [, host, port] = /^\/ip[46]\/([^/]+)\/tcp\/([0-9]+)$/.exec(address) ?? []
    if (host === undefined || Number(port) === 0) continue
    await new Promise<void>((resolve, reject) => {
      const server = createServer()
      server.once('error', (cause: NodeJS.ErrnoException) => {
        // A machine without IPv6 listens on its other addresses.
        if (host === '::' && cause.code !== 'EADDRINUSE') resolve()
        else reject(listenFailure([address], cause))
      })
      const only = { ipv6Only: host.includes(':') }
      server.listen({ host, port: Number(port), ...only }, () => server.close(() => resolve()))
    })
  }
}

export function listenFailure(listen: readonly string[], cause: unknown): Error {
  const [code = 'unknown'] = /\bE[A-Z]{4,}\b/.exec(String(cause)) ?? []
  const text =
    `could not listen on ${listen.join(', ')} (${code}); is another program there, or ` +
    'is the address not one of this machine? See network.listen in the config'
  return Object.assign(new Error(text, { cause }), { code: 'listen' })
}
