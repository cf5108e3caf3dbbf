// The network perimeter of campus sites: firewalls, a web server with a test certificate, and an
// HTTP proxy.
//
// Invariant: firewall rules exist only in the network namespace of a campus machine.

import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { documentedLocation } from '../../browser/rig/web-server.ts'
import type { Context } from '../../harness.ts'
import type { Account } from '../machine.ts'

export const perimeterPrograms = ['nft', 'nginx', 'tinyproxy', 'openssl']
export const tunnelUrl = 'https://hub.example/grid/'
export const certificatePath = '/etc/ssl/hub.pem'
export const proxyPassword = 'correct-horse'
export const proxyUrl = `http://grid:${proxyPassword}@proxy:3128`

export interface Firewall {
  /** The address that may open connections to the machine. Default: none. */
  readonly from?: string | undefined
  /** The only address to which the machine may open connections. Default: any. */
  readonly to?: string | undefined
}

/** Drops packets silently, as most site firewalls do. */
export async function installFirewall(root: Account, { from, to }: Firewall): Promise<void> {
  const chain = (hook: string, loopback: string, rule: string): string => `chain ${hook} {
    type filter hook ${hook} priority 0; policy drop
    ${loopback} lo accept
    ct state established,related accept
    ${rule}
  }`
  const rules = `table inet perimeter {
    ${chain('input', 'iif', from === undefined ? '' : `ip saddr ${from} accept`)}
    ${chain('output', 'oif', to === undefined ? 'accept' : `ip daddr ${to} accept`)}
  }\n`
  root.write('/etc/nftables.conf', rules)
  await root.run('nft -f /etc/nftables.conf')
}

export interface Certificate {
  readonly certificate: string
  readonly key: string
}

export function createCertificate(ctx: Context): Certificate {
  const directory = ctx.tmp()
  const args =
    'req -x509 -newkey ed25519 -nodes -days 2 -subj /CN=hub.example ' +
    '-addext subjectAltName=DNS:hub.example -keyout key -out certificate'
  execFileSync('openssl', args.split(' '), { cwd: directory, stdio: 'pipe' })
  const read = (name: string): string => readFileSync(join(directory, name), 'utf8')
  return { certificate: read('certificate'), key: read('key') }
}

/** Serves /grid/ as docs/deploy describes, and /plain/ without the headers for WebSockets. */
export async function startWebServer(root: Account, { key }: Certificate): Promise<void> {
  root.write('/etc/nginx/hub.key', key)
  root.write(
    '/etc/nginx/nginx.conf',
    `user www-data gridnode;
    events {}
    http {
      server {
        listen 443 ssl;
        ssl_protocols TLSv1.3;
        ssl_certificate ${certificatePath};
        ssl_certificate_key /etc/nginx/hub.key;
        ${documentedLocation()}
        location /plain/ { proxy_pass http://unix:/srv/gridnode/console.sock:/; }
      }
    }\n`,
  )
  // The server would keep the command's pipes open.
  await root.run('nginx >/tmp/nginx.log 2>&1 || { cat /tmp/nginx.log; false; }')
}

export async function startProxy(root: Account): Promise<void> {
  root.write(
    '/etc/tinyproxy.conf',
    `User nobody\nPort 3128\nConnectPort 443\nBasicAuth grid ${proxyPassword}\n` +
      'LogFile "/tmp/tinyproxy.log"\n',
  )
  await root.run(`tinyproxy -c /etc/tinyproxy.conf >/dev/null 2>&1 &&
    until ss -Hltn sport = 3128 | grep -q .; do sleep 0.05; done`)
}
