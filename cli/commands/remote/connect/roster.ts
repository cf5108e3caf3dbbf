// Tracks what `gridnode sites connect` knows about each host, and decides when a site may start and
// which one founds the federation [CONNECT-2].

import type { Setup } from './wire.ts'

export interface Arrival {
  readonly site: string
  readonly isMember: boolean
  /** Called when the site may start, and again whenever the names change. */
  start(plan: Pick<Setup, 'sites' | 'isFounder'>): void
}

export interface Roster {
  /** Returns why the host cannot take part, or undefined. */
  arrive(host: string, arrival: Arrival): string | undefined
  /** Records that a site is in a federation, which all new sites then join. */
  noteFederation(): void
  /** @param isEmpty whether the host is known to have no site */
  leave(host: string, isEmpty: boolean): void
}

/** Lets the sites be removed only together, because one may need the others to finish its jobs. */
export interface Removal {
  readonly isForced: boolean
  /** Records whether a host can be removed. Resolves with whether it may proceed. */
  agree(host: string, isReady: boolean): Promise<boolean>
}

/** [CONNECT-6] Lets a host wait until it is known whether the others can be set up. */
export interface Preflight {
  /** A host that could not be set up is examined again. */
  begin(host: string): void
  /** Resolves with the hosts that are not ready, once none is being examined. */
  agree(host: string, isReady: boolean): Promise<readonly string[]>
  /** A host that needs no installation, or that was not reached, holds back no other. */
  end(host: string): void
}

export function openPreflight(hosts: readonly string[]): Preflight {
  const [pending, refused] = [new Set(hosts), new Set<string>()]
  let verdict = Promise.withResolvers<readonly string[]>()
  function end(host: string): void {
    pending.delete(host)
    if (pending.size > 0) return
    verdict.resolve([...refused])
    verdict = Promise.withResolvers()
  }
  return {
    end,
    begin: (host) => {
      if (refused.delete(host)) pending.add(host)
    },
    agree(host, isReady) {
      const { promise } = verdict
      if (!isReady) refused.add(host)
      end(host)
      return promise
    },
  }
}

export function openRemoval(hosts: readonly string[], isForced: boolean): Removal {
  const pending = new Set(hosts)
  const { promise, resolve } = Promise.withResolvers<boolean>()
  return {
    isForced,
    agree(host, isReady) {
      pending.delete(host)
      if (isForced || !isReady || pending.size === 0) resolve(isForced || isReady)
      return promise
    },
  }
}

/** `unknown`: the host has failed, and may have a site. */
type State = 'pending' | 'unknown' | 'empty' | Arrival

export function openRoster(hosts: readonly string[]): Roster {
  const states = new Map<string, State>(hosts.map((host) => [host, 'pending']))
  const names = new Map<string, string>()
  const started = new WeakMap<Arrival, string>()
  let hasFederation = false

  function update(): void {
    const all = [...states.values()]
    const present = all.filter((one) => typeof one === 'object')
    const sites = hosts.flatMap((host) => names.get(host) ?? [])
    const start = (arrival: Arrival): void => {
      if (started.get(arrival) === sites.join()) return
      started.set(arrival, sites.join())
      arrival.start({ sites, isFounder: !hasFederation })
    }
    if (hasFederation) return present.forEach(start)
    const [first] = present
    if (!first || all.includes('pending') || present.some((one) => started.has(one))) return
    // A single new site after an unreachable one is probably meant to join it.
    if (present.length > 1 || !all.slice(0, all.indexOf(first)).includes('unknown')) start(first)
  }

  return {
    arrive(host, arrival) {
      const other = hosts.find((one) => one !== host && names.get(one) === arrival.site)
      if (other !== undefined) {
        return (
          `${other} also has a site named ${arrival.site}. Name each cluster once; if two share ` +
          'a home directory, set another GRIDNODE_DIR for the ssh commands of one'
        )
      }
      names.set(host, arrival.site)
      states.set(host, arrival)
      hasFederation ||= arrival.isMember
      update()
      return undefined
    },
    noteFederation() {
      hasFederation = true
      update()
    },
    leave(host, isEmpty) {
      states.set(host, isEmpty ? 'empty' : 'unknown')
      update()
    },
  }
}
