// Serves data to other sites: inputs to the hosts of local jobs, results and the output of running
// tasks to their homes, and the ledger to every member. The stored records determine which site may
// fetch a chunk.

import { toBase64 } from '../protocol/base/crypto.ts'
import { decode, encode } from '../protocol/base/encoding.ts'
import {
  parseContractId,
  parseHash,
  parseTrancheId,
  type Hash,
  type SiteName,
} from '../protocol/base/ids.ts'
import { limits } from '../protocol/base/limits.ts'
import { integer, record, shaped, text, trancheId } from '../protocol/base/shape.ts'
import { taskKey } from '../protocol/machine/model/tables.ts'
import type { JobDocument } from '../protocol/rules/jobs/job.ts'
import { hasChunk, inputClassesOf } from './home/input-classes.ts'
import { supplyInputs } from './home/supply-inputs.ts'
import { accountOf } from './host/accounts/local-account.ts'
import type { FileIndex } from './host/files/file-index.ts'
import { peekInPlace } from './host/in-place/streams.ts'
import type { PeerLog } from './ledger/peer-log.ts'
import type { Loop } from './loop/loop.ts'
import { get } from './loop/tables.ts'
import type { Watchers } from './loop/watchers.ts'
import type { ChunkStore } from './staging/chunk-store.ts'
import { decodeRequest } from './staging/frames.ts'
import { serve, type ServeOptions } from './staging/serve.ts'
import type { Workspace } from './staging/workspace.ts'
import { clock } from './system/clock.ts'
import { Failure } from './system/failure.ts'

export interface ServingParts {
  readonly loop: Loop
  readonly store: ChunkStore
  readonly workspace: Workspace
  readonly log: PeerLog
  readonly watchers: Watchers
  /**
   * Reports the input bytes sent for a contract, for clients that watch the job.
   * @param deferredBytes the size of the inputs that the host does not fetch while staging
   */
  onServed(contract: string, bytes: number, deferredBytes: number): void
}

/** Prefix of a job request. Requests without a prefix are JSON. */
export const jobRequestPrefix = 'gridnode/ask\n'

export function isJobRequest(text: string): boolean {
  return text.startsWith(jobRequestPrefix)
}

/** Handles one kind of request from other sites. */
interface RequestHandler {
  readonly matches: (text: string) => boolean
  readonly handle: (from: SiteName, text: string) => Promise<string>
}

export interface Serving {
  /** Adds a handler. It overrides earlier handlers that match the same request. */
  register(handler: RequestHandler): void
  /** Sets the test of whether a job's inputs may still leave the site. */
  restrict(mayLeave: (document: JobDocument) => Promise<boolean>): void
  /** [FILE-5] Adds the data cache as a source of results. */
  useFiles(files: FileIndex): void
  fetch(from: SiteName, header: string, signal: AbortSignal): AsyncIterable<Uint8Array>
  request(from: SiteName, text: string): Promise<string>
}

export function openServing(parts: ServingParts): Serving {
  const handlers: RequestHandler[] = []
  let mayLeave: Parameters<Serving['restrict']>[0] | undefined
  const isWithheld = async (contract: string): Promise<boolean> => {
    const { tables } = parts.loop
    const job = get(tables, 'homeContracts', parseContractId(contract) ?? '')?.job
    const document = job && get(tables, 'jobNotes', job)?.document
    return !!document && (await mayLeave?.(document)) === false
  }
  let files: FileIndex | undefined
  const resultChunks = async (id: string): Promise<ServeOptions['store']> => {
    const { loop, store } = parts
    const tranche = get(loop.tables, 'hostTranches', id)
    const document = tranche && get(loop.tables, 'hostJobs', tranche.contract)?.document
    if (!document) return store
    // The home must try again, instead of taking the results for lost.
    if (!files) throw new Failure('unavailable', 'the site is still starting')
    const own = await files(tranche.home, document)
    return {
      readSmall: (hashes) => store.readSmall(hashes),
      readInto: async (...args) => (await store.readInto(...args)) ?? own.readInto(...args),
    }
  }
  return {
    useFiles: (index) => void (files = index),
    restrict: (test) => void (mayLeave = test),
    register: (handler) => void handlers.push(handler),
    async *fetch(from, header, signal) {
      if (parts.log.handles(header)) {
        yield* parts.log.serve(from, header)
        return
      }
      const { scope, hashes } = decodeRequest(header)
      const [kind, name = '', part = ''] = scope.split('/')
      const isInput = kind === 'in'
      const tree = treeOf(parts.loop, from, scope)
      const isServed = tree && !(isInput && (await isWithheld(name)))
      const source = { contract: name, tranche: part }
      const supply = isServed && isInput && (await supplyInputs(parts, source, tree, hashes))
      const results = isServed && !isInput && (await inputClassesOf(parts.store, tree))
      const allowed = (_: string, hash: Hash): boolean =>
        supply ? supply.allowed.has(hash) : !!results && hasChunk(results, hash)
      const store = results ? await resultChunks(name) : parts.store
      for await (const piece of serve({ header, store, allowed, signal })) {
        yield piece
        if (supply && supply.isStaging) parts.onServed(name, piece.length, supply.deferredBytes)
      }
    },
    request(from, text) {
      const handler = handlers.findLast(({ matches }) => matches(text))
      // A peek has no prefix. Its parser also rejects unknown requests, which newer sites rely on.
      return handler ? handler.handle(from, text) : handlePeek(parts, from, text)
    },
  }
}

/** Returns the only tree that `from` may fetch under this scope. */
function treeOf(loop: Loop, from: SiteName, scope: string): Hash | undefined {
  const [kind, name = '', task = ''] = scope.split('/')
  if (kind === 'in') {
    const contract = get(loop.tables, 'homeContracts', parseContractId(name) ?? '')
    if (contract?.host !== from) return undefined
    if (task !== '') {
      const given = get(loop.tables, 'homeTranches', parseTrancheId(task) ?? '')
      return given?.contract === contract.id ? given.inputs?.tree : undefined
    }
    return parseHash(get(loop.tables, 'jobNotes', contract.job)?.document.inputs ?? '')
  }
  const tranche = get(loop.tables, 'hostTranches', parseTrancheId(name) ?? '')
  if (kind !== 'out' || tranche?.home !== from || !/^[0-9]{1,9}$/.test(task)) return undefined
  return parseHash(get(loop.tables, 'hostTasks', taskKey(tranche.id, Number(task)))?.tree ?? '')
}

const peekShape = record({
  tranche: trancheId(),
  task: integer({ min: 0, max: limits.taskNumberMax }),
  /** An output, a file of the record [MISS-1], or the marker of a task that waits [OUTSIDE-4]. */
  stream: text({
    bytesMax: 32,
    pattern: /^(stdout|stderr|lookups(\.\d+|-intact|-exhausted)?|record-waiting)$/,
  }),
  offset: integer({ min: 0, max: Number.MAX_SAFE_INTEGER }),
})
const peekBytesMax = 256 * 1024
const lookupMs = 10_000

/**
 * Returns the output of a running task to its home, or `over` if its directory no longer exists.
 */
async function handlePeek(parts: ServingParts, from: SiteName, request: string): Promise<string> {
  const value = decode(request, { bytesMax: 1_024 })
  const params = value.ok ? shaped(peekShape, value.value) : value
  if (!params.ok) return encode({ kind: 'refused', detail: params.refusal.detail })
  const { tranche: id, task, stream, offset } = params.value
  const tranche = get(parts.loop.tables, 'hostTranches', id)
  if (tranche?.home !== from) return encode({ kind: 'over' })
  const directory = parts.workspace.directory(id, task)
  try {
    const range = { offset, bytesMax: peekBytesMax }
    const contract = get(parts.loop.tables, 'hostContracts', tranche.contract)
    const inPlace = tranche.asOwner?.in_place &&
      contract && {
        directory,
        account: await accountOf({ contract, tranche }, clock.deadline(lookupMs)),
      }
    const isOutput = stream === 'stdout' || stream === 'stderr'
    const own = inPlace && isOutput ? await peekInPlace(inPlace, stream, range) : undefined
    const { bytes, sizeBytes } = own
      ? { bytes: own, sizeBytes: offset + own.length }
      : await parts.workspace.peek(directory, stream, range)
    const state = get(parts.loop.tables, 'hostTasks', taskKey(id, task))?.state ?? 'queued'
    return encode({ kind: 'peeked', bytes: toBase64(bytes), size_bytes: sizeBytes, state })
  } catch {
    return encode({ kind: 'over' })
  }
}
