// Checks that the daemon can listen on its addresses. This runs first, because the rest of startup
// takes seconds.

import { createServer } from 'node:net'

/** @throws an Error with code `listen` and a suggested fix */
export async function requireFreePorts(listen: readonly string[]): Promise<void> {
  for (const address of listen) {
    const [, host, port] = /^\/ip[46]\/([^/]+)\/tcp\/([0-9]+)$/.exec(address) ?? []
    if (host === undefined || Number(port) === 0) continue
    await new Promise<void>((resolve, reject) => {
      const server = createServer()
      server.once('error', (cause: NodeJS.ErrnoException) => {
        // A machine without IPv6 still listens on its other addresses.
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
    `cannot listen on ${listen.join(', ')} (${code}); check that the port is free and that the ` +
    'address belongs to this machine (network.listen in the configuration)'
  return Object.assign(new Error(text, { cause }), { code: 'listen' })
}
