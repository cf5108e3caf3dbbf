// Submits a job script for a bearer token [API-1]: does what `gridnode submit` does at the client,
// signs the job with the token's key, and passes it on as an ordinary submission.
//
// Invariant: a token's nonce creates at most one job, also if requests overlap or the daemon
// restarts. The nonce is part of the stored job document, so there is no other state.

import type { SubmitResponse } from '../../../protocol/api/jobs.ts'
import { sha256Hex, sign, toHex } from '../../../protocol/base/crypto.ts'
import { compareBytes } from '../../../protocol/base/ids.ts'
import type { Signer } from '../../../protocol/base/note.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import type { Microcredits } from '../../../protocol/base/units.ts'
import { jobNumbers } from '../../../protocol/machine/home/archive/job-numbers.ts'
import { isStub } from '../../../protocol/rules/jobs/file-attributes.ts'
import { jobIdOf, signJob, type JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { packedSizeOf } from '../../../protocol/rules/jobs/manifest.ts'
import { asChildOf } from '../../../protocol/rules/jobs/users/task-token.ts'
import type { Viewer } from '../../http/caller.ts'
import type { ScriptRequest } from '../../http/openapi/script-request.ts'
import { refused, type Reply } from '../../http/refusal.ts'
import { stagingRefusal } from '../../loop/refusals.ts'
import { get } from '../../loop/tables.ts'
import { loadTree } from '../../staging/stored-tree.ts'
import { clock } from '../../system/clock.ts'
import { entropy } from '../../system/entropy.ts'
import { missingVouches } from '../../users/task-entry.ts'
import { jobWithNonce } from '../../views/jobs/archived-jobs.ts'
import { signFor, type Bearer } from '../bearer.ts'
import type { Services } from '../services.ts'
import { draftContext } from './draft-context.ts'
import { inputTreeOf, storeInputTree, type InputTree } from './input-trees.ts'
import { preflight } from './preflight.ts'
import { readScriptJob } from './script-job.ts'
import { submit } from './submission.ts'

/** Hexadecimal digits in each half of a document's nonce. */
const halfDigits = 16

/** The submissions in progress, by the first half of their nonce. Each holds a connection. */
const inProgress = new Map<string, Promise<unknown>>()

export async function submitScript(
  node: Services,
  request: ScriptRequest,
  bearer: Bearer,
): Reply<SubmitResponse> {
  if (request.nonce === undefined)
    return create(node, request, bearer, toHex(entropy.randomBytes(16)))
  const nonce = documentNonce(request, bearer.signer)
  const prefix = nonce.slice(0, halfDigits)
  while (inProgress.has(prefix)) await inProgress.get(prefix)
  const created = createOnce(node, request, bearer, nonce)
  const finish = () => inProgress.delete(prefix)
  inProgress.set(prefix, created.then(finish, finish))
  return created
}

async function createOnce(
  node: Services,
  request: ScriptRequest,
  bearer: Bearer,
  nonce: string,
): Reply<SubmitResponse> {
  const id = await jobWithNonce(node.tables, { key: bearer.viewer.key, nonce })
  const known = id && get(node.tables, 'jobNotes', id)
  if (!id || !known) return create(node, request, bearer, nonce)
  return known.document.nonce === nonce
    ? ok({ job: id, ...jobNumbers(get(node.tables, 'jobs', id)!), already: true })
    : refused(
        'conflict',
        `this nonce was used for job ${id} with a different request; use a new nonce`,
      )
}

/**
 * The first half identifies the caller's nonce, and the second half the request. Both are keyed,
 * because the nonce of a document must not be guessable. An Ed25519 signature is deterministic.
 */
function documentNonce(
  { nonce, script, args = [], options = [], files = [] }: ScriptRequest,
  { key }: Signer,
): string {
  const secret = sign(key, Buffer.from(`gridnode/api-nonce\n${nonce}`))
  const inputs =
    'tree' in files
      ? files.tree
      : files.map(({ path, base64, executable }) => [path, sha256Hex(base64), executable === true])
  // The order of the keys of a JSON object has no meaning.
  const sorted = options.toSorted((a, b) => compareBytes(a.name, b.name))
  const content = JSON.stringify([script, args, sorted, inputs])
  return sha256Hex(secret).slice(0, halfDigits) + sha256Hex(secret, content).slice(0, halfDigits)
}

async function create(
  node: Services,
  request: ScriptRequest,
  bearer: Bearer,
  nonce: string,
): Reply<SubmitResponse> {
  const { viewer, signer } = bearer
  const { defaultsError, ...context } = await draftContext(node, viewer, {
    script: request.script,
    options: request.options ?? [],
  })
  if (defaultsError !== undefined) {
    return refused(
      'conflict',
      `the site's job defaults are invalid; ask its administrator to fix them: ${defaultsError}`,
    )
  }
  const inputs = await inputsOf(node, request, viewer)
  if (!inputs.ok) return inputs
  const { treeHash, manifest } = inputs.value
  const inputPaths = [...manifest.files.map(({ path }) => path), ...manifest.directories]
  const job = readScriptJob(request, { ...context, inputPaths, nowEpochMs: clock.now() })
  if (!job.ok) return refused('malformed', job.refusal)
  const { options, constraints } = job.value
  const draft: JobDocument = {
    ...job.value.document,
    ...(request.gateway && { gateway: request.gateway }),
    nonce,
    inputs: treeHash,
    inputs_bytes: packedSizeOf(manifest),
  }
  const { notify, notifyTo } = options
  const { budget, parent, notes } = preflight(node, {
    job: draft,
    wishes: { ...(notify && { notify }), ...(notifyTo !== undefined && { notify_to: notifyTo }) },
    hasBudget: options.budget !== undefined,
  })
  const stored = await storeInputTree(node.uploads, viewer, inputs.value)
  if (!stored.ok) return stored
  const { note, sid } = signJob(
    { ...asChildOf(parent, draft), budget: BigInt(budget) as Microcredits },
    signer,
  )
  // The preflight has a note for a site that sends no notifications.
  const { notify: _, notify_to: __, ...withoutNotices } = constraints
  const change = node.self.notifiesOwners === true ? constraints : withoutNotices
  const alter =
    Object.keys(change).length > 0 &&
    signFor(node, bearer, { verb: 'alter', job: jobIdOf(sid), change })
  const vouches = missingVouches(node.loop.tables, node.self.site, signer.key)
  // A refusal means that a key has just ended. The next submission then tries again.
  if (vouches.length > 0) await node.users.send({ kind: 'keysVouched', user: viewer.user, vouches })
  const submitted = await submit(
    { ...node, mustProve: true, viewer },
    { job: note, ...(alter && { alter }) },
  )
  return submitted.ok
    ? ok({ ...submitted.value, notes: [...job.value.notes, ...notes] })
    : submitted
}

async function inputsOf(
  node: Services,
  { files = [] }: ScriptRequest,
  viewer: Viewer,
): Reply<InputTree> {
  if ('tree' in files) {
    const refusal = await node.uploads.checkInputs(viewer, files.tree)
    if (refusal) return refusal
    return loadTree(node.chunks, files.tree).then(
      ({ manifest }) =>
        // [SUPPLY-6] This job is not checked.
        manifest.files.some(isStub)
          ? refused('conflict', 'the tree has offered or private files; upload the inputs again')
          : ok({ treeHash: files.tree, manifest, chunks: [] }),
      stagingRefusal,
    )
  }
  if (files.length === 0)
    return ok({ treeHash: '', manifest: { files: [], directories: [] }, chunks: [] })
  const contents = files.map(({ base64: bytes }) => ({ hash: sha256Hex(bytes), bytes }))
  const tree = inputTreeOf({
    directories: [],
    files: files.map(({ path, base64: { length }, executable }, index) => ({
      path,
      sizeBytes: length,
      executable: executable === true ? 1 : 0,
      chunks: length === 0 ? [] : [contents[index]!.hash],
    })),
  })
  if (!tree.ok) return tree
  const chunks = [...contents.filter(({ bytes }) => bytes.length > 0), ...tree.value.chunks]
  return ok({ ...tree.value, chunks })
}
