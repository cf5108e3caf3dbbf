// Builds a private test network from Linux network namespaces: one namespace per site, each with a
// line to a central router. Lines can be cut, and packets between two sites can be dropped in one
// direction, without notice to either site.
//
// Invariants: nothing is created outside the namespaces. Their names contain the process id, so
// concurrent runs do not collide. They are all removed when the test ends, and the next run removes
// those of a killed run.

import { spawnSync } from 'node:child_process'
import { existsSync, statSync } from 'node:fs'
import type { Context } from '../harness.ts'

export interface Star {
  /** Where the site listens. */
  listen(site: string): string
  /** A wrapper that runs a command in the site's namespace. */
  within(site: string): readonly string[]
  /** Blocks all traffic to and from the site. */
  cutLine(site: string): void
  mendLine(site: string): void
  /** Drops packets from one site to the other, but not in the reverse direction. */
  drop(from: string, to: string): void
  pass(from: string, to: string): void
  /**
   * Replaces the site's IPv4 addresses with an IPv6 address, and returns it. The range is reserved
   * for documentation (RFC 9637) and is not routed, but libp2p treats it as public.
   */
  makePublic(site: string): string
  /** Restores all lines in both directions. */
  mendAll(): void
}

/** A process id means nothing in another PID namespace, so the names also identify that. */
const prefix = `gridnode-test-ns${statSync('/proc/self/ns/pid').ino}-`
const port = 7700
const commandMs = 300_000
/** From the benchmarking range (RFC 2544), which is not routed. */
const netOf = (index: number): string => `198.18.${index + 1}`

function ip(...words: readonly string[]): string {
  const ran = spawnSync('ip', words, { encoding: 'utf8', timeout: commandMs })
  if (ran.status === 0) return ran.stdout
  const why = ran.error?.message ?? ran.stderr.trim()
  throw new Error(`ip ${words.join(' ')} ended with ${ran.status}: ${why}`)
}

/** Skips the test if namespaces cannot be created. */
export function requireNamespaces(ctx: Context): void {
  const name = `${prefix}${process.pid}-probe`
  try {
    ip('netns', 'add', name)
    ctx.after(() => removeNamespace(name))
    ip('-n', name, 'link', 'add', 'one', 'type', 'veth', 'peer', 'name', 'two')
    ip('-n', name, 'rule', 'add', 'iif', 'one', 'to', '198.18.0.0/15', 'blackhole')
  } catch (error) {
    ctx.skip(`needs root and iproute2 to create network namespaces: ${String(error)}`)
  }
}

/** @param sites at most 200 */
export function openStar(ctx: Context, sites: readonly string[]): Star {
  removeLeftovers()
  const own = `${prefix}${process.pid}`
  const hub = `${own}-hub`
  const indexOf = (site: string): number => {
    const index = sites.indexOf(site)
    if (index < 0) throw new Error(`expected one of ${sites.join(', ')}, got ${site}`)
    return index
  }
  const spaceOf = (site: string): string => `${own}-${indexOf(site)}`
  const lineOf = (site: string): string => `line${indexOf(site)}`
  const make = (name: string): void => {
    ip('netns', 'add', name)
    ctx.after(() => removeNamespace(name))
    ip('-n', name, 'link', 'set', 'lo', 'up')
  }
  make(hub)
  ip('netns', 'exec', hub, 'sysctl', '-q', '-w', 'net.ipv4.ip_forward=1')
  for (const [index, site] of sites.entries()) {
    const [space, line, net] = [spaceOf(site), lineOf(site), netOf(index)]
    make(space)
    ip('-n', hub, 'link', 'add', line, 'type', 'veth', 'peer', 'name', 'line', 'netns', space)
    ip('-n', hub, 'address', 'add', `${net}.1/24`, 'dev', line)
    ip('-n', space, 'address', 'add', `${net}.2/24`, 'dev', 'line')
    ip('-n', hub, 'link', 'set', line, 'up')
    ip('-n', space, 'link', 'set', 'line', 'up')
    ip('-n', space, 'route', 'add', 'default', 'via', `${net}.1`)
  }
  const cut = new Set<string>()
  const dropped = new Map<string, readonly string[]>()
  const star: Star = {
    listen: (site) => `/ip4/${netOf(indexOf(site))}.2/tcp/${port}`,
    within: (site) => ['ip', 'netns', 'exec', spaceOf(site)],
    cutLine(site) {
      ip('-n', hub, 'link', 'set', lineOf(site), 'down')
      cut.add(site)
    },
    mendLine(site) {
      if (!cut.delete(site)) return
      ip('-n', hub, 'link', 'set', lineOf(site), 'up')
    },
    drop(from, to) {
      if (dropped.has(`${from} ${to}`)) return
      const rule = ['iif', lineOf(from), 'to', `${netOf(indexOf(to))}.0/24`, 'blackhole']
      ip('-n', hub, 'rule', 'add', ...rule)
      dropped.set(`${from} ${to}`, rule)
    },
    pass(from, to) {
      const rule = dropped.get(`${from} ${to}`)
      if (!rule) return
      ip('-n', hub, 'rule', 'delete', ...rule)
      dropped.delete(`${from} ${to}`)
    },
    makePublic(site) {
      const [space, line] = [spaceOf(site), lineOf(site)]
      const net = `3fff:0:${indexOf(site) + 1}:`
      ip('netns', 'exec', hub, 'sysctl', '-q', '-w', 'net.ipv6.conf.all.forwarding=1')
      ip('-n', space, '-4', 'address', 'flush', 'dev', 'line')
      ip('-n', hub, 'address', 'add', `${net}:1/64`, 'dev', line, 'nodad')
      ip('-n', space, 'address', 'add', `${net}:2/64`, 'dev', 'line', 'nodad')
      ip('-n', space, '-6', 'route', 'add', 'default', 'via', `${net}:1`)
      return `${net}:2`
    },
    mendAll() {
      for (const site of cut) star.mendLine(site)
      for (const pair of dropped.keys()) {
        const [from = '', to = ''] = pair.split(' ')
        star.pass(from, to)
      }
    },
  }
  return star
}

/** A namespace is destroyed when its last process exits, but its name is removed immediately. */
function removeNamespace(name: string): void {
  ip('netns', 'delete', name)
}

/** Removes the namespaces that a killed run in this PID namespace left behind. */
function removeLeftovers(): void {
  for (const line of ip('netns', 'list').split('\n')) {
    const [name = ''] = line.split(' ')
    const pid = name.startsWith(prefix) ? /^\d+/.exec(name.slice(prefix.length))?.[0] : undefined
    if (pid === undefined || existsSync(`/proc/${pid}`)) continue
    try {
      removeNamespace(name)
    } catch {
      // Another run removed it first.
    }
  }
}
