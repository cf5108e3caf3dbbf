// Starts a real nginx with its default settings and the block from docs/deploy. It serves each
// console under its own path, and stops when the test ends.

import { spawn, spawnSync, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { read } from '../../docs/pages.ts'
import { eventually, exitOf, type Context } from '../../harness.ts'
import { freePort } from '../../real/free-ports.ts'

/** Returns the `location /grid/` block of docs/deploy. */
export function documentedLocation(): string {
  return /^ +location \/grid\/ \{[^}]*\}/m.exec(read('docs/deploy/README.md'))![0]
}

/** Returns the block for sign-on of docs/deploy, with its files in `directory`. */
export function documentedSignOn(directory: string): string {
  const [block] = /^ +location = \/grid\/sign-on \{[^}]*\}/m.exec(read('docs/deploy/README.md'))!
  return block.replaceAll('/etc/nginx', directory)
}

/**
 * Returns the base URL.
 *
 * @param sockets the console sockets, by URL path
 */
export async function openWebServer(
  ctx: Context,
  sockets: Readonly<Record<string, string>>,
  tls?: { readonly port: number; readonly certificate: string; readonly key: string },
  locations: readonly string[] = [],
): Promise<string> {
  const program = ['nginx', '/usr/sbin/nginx'].find((one) => spawnSync(one, ['-v']).status === 0)
  if (program === undefined) ctx.skip('needs the program nginx')
  const [folder, port] = [ctx.tmp(), tls?.port ?? (await freePort())]
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
    (name) => `${name}_temp_path ${join(folder, name)};`,
  )
  writeFileSync(
    join(folder, 'nginx.conf'),
    [
      ...(process.getuid?.() === 0 ? ['user root;'] : []),
      `pid ${join(folder, 'pid')};`,
      'daemon off;',
      'events {}',
      'http {',
      'access_log off;',
      ...temporary,
      `server { listen 127.0.0.1:${port}${tls ? ' ssl' : ''};`,
      ...(tls ? [`ssl_certificate ${tls.certificate};`, `ssl_certificate_key ${tls.key};`] : []),
      ...Object.entries(sockets).map(([path, socket]) =>
        documentedLocation().replace('/grid/', path).replace('/srv/gridnode/console.sock', socket),
      ),
      ...locations,
      '} }',
      '',
    ].join('\n'),
  )
  const child = spawn(program, ['-e', 'stderr', '-p', folder, '-c', join(folder, 'nginx.conf')], {
    stdio: ['ignore', 'ignore', 'inherit'],
  })
  const ended = once(child, 'exit')
  ctx.after(async () => {
    child.kill('SIGTERM')
    await ended
  })
  await answers(port, child)
  return `${tls ? 'https' : 'http'}://127.0.0.1:${port}`
}

/** Waits until the port accepts connections. */
export async function answers(port: number, server: ChildProcess): Promise<void> {
  await eventually(
    () =>
      new Promise((resolve) => {
        const socket = connect(port, '127.0.0.1', () => resolve(true))
        socket.once('error', () => resolve(false)).once('connect', () => socket.destroy())
      }),
    { what: `port ${port} is open`, unless: exitOf(server) },
  )
}
