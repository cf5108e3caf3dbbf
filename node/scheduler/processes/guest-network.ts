// [ISOLATE-2] Gives a guest a network namespace, which has only a loopback interface of its own. If the
// guest may connect, slirp4netns(1) carries its outbound IPv4 traffic.
//
// Invariants: no path leads to the host's loopback, except for the queries to a resolver there. No
// port is forwarded. If slirp4netns fails, the task does not start.

import { chmodSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { isIPv4 } from 'node:net'
import { hostname } from 'node:os'
import { join } from 'node:path'
import { taskSignals } from './signal-shield.ts'

/** `outbound`: with connections to other machines. */
export type GuestNetwork = 'loopback' | 'outbound'

export const networkProgram = 'slirp4netns'
/** slirp4netns exits when the last process has closed this descriptor. */
export const networkFd = 8

/** The default, 10.0.2.0/24, could be a network of the site. This one is reserved (RFC 6890). */
const subnet = '192.0.0'
/** slirp4netns passes port 53 of this address to the host's first resolver. */
const forwarder = `${subnet}.3`
const nameServers = /^(\s*nameserver\s+)(\S+)/gm

/**
 * Runs in the new namespace. slirp4netns refuses only its own alias of the host's loopback, so a
 * route must keep packets for the real addresses off the interface. A cloud machine gets its
 * credentials from a link-local address.
 */
const awaitNetwork = `echo >&${networkFd}; read -r gn_ready <&7; exec 7<&-; unset SHLVL
[ "$gn_ready" = 1 ] || { echo '${networkProgram} did not start' >&2; exit 125; }
printf 'route add unreachable %s\\n' 127.0.0.0/8 169.254.0.0/16 |
  PATH=$PATH:/usr/sbin:/sbin ip -batch - || exit 125
exec "$@"`

/**
 * Returns the prefix that starts bubblewrap in a namespace with outbound connections, and the
 * options that bubblewrap needs there. Its own namespace could not be joined without privileges.
 *
 * @param isTest shows the messages of slirp4netns, and requires a version that limits its forwarder
 */
export function outboundStart(isTest = false): { prefix: string[]; options: string[] } {
  const options = [
    `--configure --mtu=65520 --cidr=${subnet}.0/24 --disable-host-loopback`,
    '--enable-sandbox --enable-seccomp --ready-fd=3 --exit-fd=4',
    ...(isTest || !resolvers('outbound').includes(forwarder) ? ['--disable-dns'] : []),
  ].join(' ')
  const [uid, gid] = [String(process.getuid?.()), String(process.getgid?.())]
  // Its sandbox detaches all mounts, and leaves them shared. As root, it would unmount those of the host.
  const isolated = uid === '0' ? 'unshare --mount --propagation private ' : ''
  // bash would close a duplicate of a coprocess's pipe at exec.
  const connect = `coproc { trap '' PIPE ${taskSignals.join(' ')}; cd / && read -r &&
  exec ${isolated}${networkProgram} ${options} $$ tap0 3>&1 4<&0 >/dev/null 2>&${isTest ? 2 : 1} 9>&-; }
exec 7<"/proc/$$/fd/\${COPROC[0]}" ${networkFd}>"/proc/$$/fd/\${COPROC[1]}"; exec "$@"`
  const outside = ['/bin/bash', '--norc', '-p', '-c', connect, 'gridnode-network']
  const inside = ['/bin/sh', '-c', awaitNetwork, 'gridnode-network']
  return {
    prefix: [
      ...outside,
      'unshare',
      '--net',
      ...(uid === '0' ? [] : ['--map-root-user']),
      ...inside,
    ],
    options: uid === '0' ? [] : ['--unshare-user', '--uid', uid, '--gid', gid],
  }
}

/** Writes the guests' versions of files in /etc. Returns each name with the path of its version. */
export function nameFiles(directory: string, network: GuestNetwork): [string, string][] {
  const texts = {
    hosts: guestHosts(hostFile('hosts'), hostname()),
    'resolv.conf': resolvers(network),
  }
  return Object.entries(texts).flatMap(([name, text]) => {
    const original = hostFile(name)
    if (original === '' || text === original) return []
    const path = join(directory, `${network}.${name}`)
    if (readText(path) !== text) {
      mkdirSync(directory, { recursive: true })
      writeFileSync(`${path}.new`, text)
      chmodSync(`${path}.new`, 0o644)
      renameSync(`${path}.new`, path)
    }
    return [[name, path]]
  })
}

/** Programs listen at the address of the machine's name, which must exist in the namespace. */
export function guestHosts(text: string, name: string): string {
  const lines = text.split('\n')
  const isOwn = (line: string): boolean => line.split('#')[0]!.split(/\s+/).includes(name)
  if (!lines.some(isOwn)) return `127.0.1.1 ${name}\n${text}`
  return lines
    .map((line) => (isOwn(line) ? line.replace(/^\s*(?!127\.|::1\s)\S+/, '127.0.1.1') : line))
    .join('\n')
}

/**
 * Replaces the resolvers that the guest cannot reach. Without outbound connections, a query goes to
 * the guest's own loopback: it fails at once, and the recorder sees the name [OUTSIDE-1].
 */
function resolvers(network: GuestNetwork): string {
  return hostFile('resolv.conf').replaceAll(
    nameServers,
    (line, keyword: string, address: string) => {
      if (network === 'loopback') return `${keyword}127.0.0.1`
      return isIPv4(address) && !/^(127|0|169\.254)\./.test(address)
        ? line
        : `${keyword}${forwarder}`
    },
  )
}

function hostFile(name: string): string {
  return readText(join('/etc', name))
}

function readText(path: string): string {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return ''
  }
}
