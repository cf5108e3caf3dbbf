// Attaches small trees to the messages that name them: inputs to `documents`, and results to
// `reports`. This saves the peer the round trips of a fetch.
//
// Invariants [ATTACH-2]: a message never waits for the disk. The attached data that a peer has not
// acknowledged is bounded, so it cannot build up in front of later messages. A retransmitted message
// has no attachment.

import { parseHash, type Hash, type SiteName } from '../../protocol/base/ids.ts'
import type { Tables } from '../../protocol/base/tables.ts'
import {
  encodeMessage,
  type Message,
  type MessageOf,
} from '../../protocol/machine/model/messages.ts'
import { defersOffered } from '../../protocol/rules/jobs/data/lookups.ts'
import { siteLayersOf } from '../../protocol/rules/jobs/platform/home-software.ts'
import { get } from '../loop/tables.ts'
import type { Network } from '../net/interface.ts'
import type { ChunkStore } from '../staging/chunk-store.ts'
import { clock } from '../system/clock.ts'
import type { Counters } from '../system/counters.ts'
import { openByteCache } from './byte-cache.ts'
import { attachmentBytesMax, attachmentChunksMax, encodeAttachment } from './format.ts'
import { readSmallTree, type SmallTree } from './small-tree.ts'

export interface OutboxParts {
  readonly tables: Tables
  readonly network: Pick<Network, 'send' | 'attach' | 'acceptsAttachments'>
  readonly store: ChunkStore
  readonly counters: Counters
}

export interface Outbox {
  /** Reads a tree into memory, so that it can be attached without delay. Never throws. */
  prepare(to: SiteName, treeHash: Hash): Promise<void>
  /** Sends a message of the state machine, with the trees that it names if they are small. */
  send(to: SiteName, message: Message): void
}

/** A tree to attach, and a check whether the peer has responded to the message that names it. */
interface Named {
  readonly treeHash: Hash
  readonly isAcknowledged: () => boolean
}

interface InFlight extends Named {
  readonly bytes: number
}

const preparedBytesMax = 4 * 1024 * 1024
const sentBytesMax = 4 * 1024 * 1024
/** A peer keeps unused chunks in its spool for about this long. */
const resendMs = 10 * 60_000

export function openOutbox({ tables, network, store, counters }: OutboxParts): Outbox {
  const prepared = openByteCache<Hash, SmallTree>(preparedBytesMax)
  /** When each tree was last sent to each peer, in monotonic time. */
  const sent = openByteCache<string, number>(sentBytesMax)
  const inFlight = new Map<SiteName, InFlight[]>()

  const isWanted = (to: SiteName, treeHash: Hash): boolean =>
    network.acceptsAttachments(to) &&
    clock.monotonicMs() - (sent.get(`${to} ${treeHash}`) ?? -Infinity) >= resendMs

  async function prepare(to: SiteName, treeHash: Hash): Promise<void> {
    if (!isWanted(to, treeHash) || prepared.get(treeHash)) return
    // The peer then fetches the tree, and that path reports the error.
    const tree = await readSmallTree(store, treeHash).catch(() => undefined)
    if (tree) prepared.set(treeHash, tree, tree.memoryBytes)
  }

  function attach(to: SiteName, named: readonly Named[]): void {
    if (named.length === 0) return
    const pending = (inFlight.get(to) ?? []).filter((one) => !one.isAcknowledged())
    let bytesLeft = pending.reduce((left, { bytes }) => left - bytes, attachmentBytesMax)
    const chunks = new Map<Hash, Uint8Array>()
    for (const one of named) {
      const tree = isWanted(to, one.treeHash) ? prepared.get(one.treeHash) : undefined
      if (!tree) continue
      if (tree.bytes > bytesLeft || chunks.size + tree.chunks.size > attachmentChunksMax) {
        counters.add('attachmentsDeferred')
        continue
      }
      for (const [hash, bytes] of tree.chunks) chunks.set(hash, bytes)
      bytesLeft -= tree.bytes
      pending.push({ ...one, bytes: tree.bytes })
      sent.set(`${to} ${one.treeHash}`, clock.monotonicMs(), 0)
    }
    if (pending.length > 0) inFlight.set(to, pending)
    else inFlight.delete(to)
    if (chunks.size > 0) network.attach(to, encodeAttachment(chunks.values()))
  }

  async function attachInputs(to: SiteName, named: Named): Promise<void> {
    await prepare(to, named.treeHash)
    // After its `go`, the host is already fetching.
    if (!named.isAcknowledged()) attach(to, [named])
  }

  return {
    prepare,
    send(to, message) {
      // The home needs results as soon as it reads the report; a host needs inputs only after `go`.
      if (message.kind === 'reports') attach(to, resultsOf(tables, message))
      network.send(to, encodeMessage(message))
      if (message.kind !== 'documents') return
      for (const named of inputsOf(tables, message)) void attachInputs(to, named)
    },
  }
}

function resultsOf(tables: Tables, { reports }: MessageOf<'reports'>): Named[] {
  return reports.flatMap(({ tranche: id, revision, tasks }) => {
    const isAcknowledged = (): boolean => {
      const tranche = get(tables, 'hostTranches', id)
      return !tranche || tranche.phase === 'settled' || tranche.ackedRevision >= revision
    }
    const trees = tasks.filter(({ state }) => state === 'ended').map(({ tree }) => tree)
    return namedOf(trees, isAcknowledged)
  })
}

function inputsOf(tables: Tables, { tranche: id }: MessageOf<'documents'>): Named[] {
  const tranche = get(tables, 'homeTranches', id)
  if (!tranche) return []
  const document = get(tables, 'jobNotes', tranche.job)?.document
  // [EXPORT-9] The host must fetch these.
  if (document && siteLayersOf(document).length > 0) return []
  const isAcknowledged = (): boolean => get(tables, 'homeTranches', id)?.state.kind !== 'awarded'
  // [SUPPLY-7] A host has chosen the classes in a checkpoint, so its files are recorded when fetched.
  const later = document && tranche.restarts && defersOffered(document) ? undefined : tranche.inputs
  return namedOf([document?.inputs ?? '', later?.tree ?? ''], isAcknowledged)
}

function namedOf(trees: readonly string[], isAcknowledged: () => boolean): Named[] {
  return [...new Set(trees)].flatMap((tree) => {
    const treeHash = parseHash(tree)
    return treeHash ? [{ treeHash, isAcknowledged }] : []
  })
}
