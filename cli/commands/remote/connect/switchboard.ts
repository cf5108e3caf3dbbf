// Passes frames between the sites that `gridnode sites connect` has reached, and lets a member
// admit those that are new [CONNECT-2].
//
// Invariant: two sites are connected only if each lists the other in accounts.own_sites.

import type { Hello, Message, Wire } from './wire.ts'

interface Line {
  readonly hello: Hello
  readonly wire: Wire
  /** The site that was asked to invite this one. */
  sponsor?: Line
  /** Set once the daemon is up. */
  federation?: string
}

export interface Switchboard {
  /** Returns why the site cannot be connected with the others, or undefined if it was added. */
  add(hello: Hello, wire: Wire): string | undefined
  remove(site: string): void
  receive(site: string, message: Message): void
  forward(from: string, to: string, frame: Uint8Array): void
  /** Returns the sites whose daemons are up. */
  sitesUp(): string[]
}

export function openSwitchboard(): Switchboard {
  const lines = new Map<string, Line>()

  function announce(): void {
    for (const line of lines.values()) {
      const sites = [...lines.keys()].filter((site) => areLinked(line, lines.get(site)!))
      line.wire.send({ kind: 'sites', sites })
    }
  }

  function inviteNewSites(): void {
    for (const [site, line] of lines) {
      const isAsked = line.sponsor && lines.get(line.sponsor.hello.site) === line.sponsor
      if (isAsked || (line.federation ?? line.hello.federation) !== undefined) continue
      const member = [...lines.values()].find((one) => one.federation && areLinked(one, line))
      if (!member) continue
      line.sponsor = member
      member.wire.send({ kind: 'invite', site })
    }
  }

  return {
    add(hello, wire) {
      for (const line of lines.values()) {
        const why = conflictOf(hello, {
          ...line.hello,
          federation: line.federation ?? line.hello.federation,
        })
        if (why !== undefined) return why
      }
      lines.set(hello.site, { hello, wire })
      announce()
      inviteNewSites()
      return undefined
    },
    remove(site) {
      lines.delete(site)
      announce()
      inviteNewSites()
    },
    receive(site, message) {
      const line = lines.get(site)!
      if (message.kind === 'up') {
        line.federation = message.federation
        inviteNewSites()
      } else if (message.kind === 'token' && lines.get(message.site)?.sponsor === line) {
        lines.get(message.site)!.wire.send(message)
      }
    },
    forward(from, to, frame) {
      const line = lines.get(to)
      if (line && areLinked(line, lines.get(from)!)) line.wire.sendChannel(from, frame)
    },
    sitesUp: () =>
      [...lines].flatMap(([site, { federation }]) => (federation === undefined ? [] : [site])),
  }
}

function areLinked({ hello: one }: Line, { hello: other }: Line): boolean {
  return one.ownSites.includes(other.site) && other.ownSites.includes(one.site)
}

function conflictOf(one: Hello, other: Hello): string | undefined {
  if (one.site === other.site) return `another host also has a site named ${one.site}`
  if (one.federation && other.federation && one.federation !== other.federation) {
    return (
      `${one.site} and ${other.site} are in different federations; remove the newer site with ` +
      "'gridnode sites connect --remove HOST', and connect again"
    )
  }
  return undefined
}
