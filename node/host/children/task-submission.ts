// Lets the tasks of a job with `--may-submit` reach their home: obtains their token [CHILD-2], and
// forwards their connections from this site's port to the home's [CHILD-3].
//
// Invariants: a ticket leads only to the port of its tranche's home, and only while the tranche has
// unfinished tasks. It is derived from the site's secret, so it survives a restart.

import { fromHex, sha256, toHex, type KeyPair } from '../../../protocol/base/crypto.ts'
import type { SiteName, TrancheId } from '../../../protocol/base/ids.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import type { HostTranche } from '../../../protocol/machine/model/host-records.ts'
import {
  decodeTaskTokenResponse,
  encodeTaskTokenRequest,
} from '../../../protocol/rules/jobs/users/task-token.ts'
import { encodeToken } from '../../../protocol/rules/jobs/users/token.ts'
import type { TaskProgram } from '../../config/task-program.ts'
import { get, viewOf } from '../../loop/tables.ts'
import { clock, type Timer } from '../../system/clock.ts'
import { Failure } from '../../system/failure.ts'
import type { RelaySocket } from './relay-socket.ts'

interface TaskSubmissionParts {
  readonly site: SiteName
  readonly tables: Tables
  readonly networkKey: KeyPair
  readonly program: TaskProgram | undefined
  /** Only if guests have a network of their own. */
  readonly relay?: RelaySocket | undefined
  /** Joins the connections that present the ticket to the port of `home`, until it is ended. */
  forward(ticket: Uint8Array, home: SiteName): () => void
  /** Returns this site's port as `HOST:PORT`, in order of preference. */
  addresses(): readonly string[]
  request(home: SiteName, text: string, signal: AbortSignal): Promise<string>
}

export interface TaskSubmission {
  /** Undefined if the tasks of this site cannot submit jobs. */
  readonly program: (TaskProgram & { readonly relaySocket?: string | undefined }) | undefined
  /** @throws Failure `no_children`, `no_token`, or the network's */
  tokenFor(tranche: HostTranche, user: string, signal: AbortSignal): Promise<string>
  stop(): void
}

/** A command tries all addresses at once, and each attempt opens a connection to the home. */
const addressesMax = 4
const sweepMs = 1_000

export function openTaskSubmission(parts: TaskSubmissionParts): TaskSubmission {
  const { site, tables, networkKey, program, relay } = parts
  const forwarded = new Map<TrancheId, () => void>()
  let timer: Timer | undefined

  const ticketOf = (id: TrancheId): Uint8Array =>
    sha256(`gridnode/v1/task-ticket\n${id}\n`, networkKey.secretKey).subarray(0, 16)

  function forward({ id, home }: HostTranche): void {
    if (home === site || forwarded.has(id)) return
    forwarded.set(id, parts.forward(ticketOf(id), home))
    timer ??= clock.every(sweepMs, () =>
      endTickets((one) => !get(tables, 'hostTranches', one)?.open),
    )
  }

  function endTickets(isOver: (id: TrancheId) => boolean): void {
    for (const [id, end] of forwarded) {
      if (!isOver(id)) continue
      forwarded.delete(id)
      end()
    }
    if (forwarded.size > 0) return
    timer?.stop()
    timer = undefined
  }

  for (const [, tranche] of program ? viewOf(tables).entries('hostTranches') : []) {
    if (tranche.maySubmit && tranche.open > 0) forward(tranche)
  }
  // The next token tries again, and reports the error.
  if (forwarded.size > 0) relay?.open().catch(() => undefined)

  return {
    program: program && { ...program, relaySocket: relay?.path },
    async tokenFor(tranche, user, signal) {
      const { id, home } = tranche
      const key =
        home === site
          ? toHex(networkKey.publicKey)
          : get(tables, 'ledgerMembers', home)?.keys.network
      if (!program || key === undefined) {
        throw new Failure('no_children', `tasks at ${site} cannot submit jobs`)
      }
      const response = decodeTaskTokenResponse(
        await parts.request(home, encodeTaskTokenRequest(id), signal),
      )
      if (response.kind === 'refused') {
        throw new Failure('no_token', `${home} issued no token for the task: ${response.detail}`)
      }
      if (home !== site) await relay?.open()
      signal.throwIfAborted()
      forward(tranche)
      const ticket = home === site ? '' : `/${toHex(ticketOf(id))}`
      const addresses = parts
        .addresses()
        .slice(0, addressesMax)
        .map((one) => one + ticket)
      return encodeToken({ site: home, key, addresses, user, seed: fromHex(response.seed)! })
    },
    stop() {
      endTickets(() => true)
      relay?.stop()
    },
  }
}
