// Removes a user from the site: revokes the keys, and lists or cancels the open jobs. Also puts a
// job hold on the jobs of users who have left their project [NAME-8].

import { rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { ForgetResponse } from '../../protocol/api/users.ts'
import { toHex } from '../../protocol/base/crypto.ts'
import type { Hash } from '../../protocol/base/ids.ts'
import { ok } from '../../protocol/base/outcome.ts'
import { addRanges, rangesSize, subtractRanges } from '../../protocol/base/ranges.ts'
import { keysOf } from '../../protocol/machine/home/users/users.ts'
import { indexScopes, type IndexRow } from '../../protocol/machine/model/archive-records.ts'
import { documentNow } from '../../protocol/machine/model/current-job.ts'
import type { MachineResponse } from '../../protocol/machine/model/effects.ts'
import type { Job } from '../../protocol/machine/model/home-records.ts'
import { hasUserRules } from '../../protocol/machine/model/payers.ts'
import type { Self } from '../../protocol/machine/model/tables.ts'
import type { JobDocument } from '../../protocol/rules/jobs/job.ts'
import { ownTemplatesDirectory } from '../../protocol/scripts/site-templates.ts'
import { eraseHistory, type HistoryStore } from '../host/accounts/history.ts'
import { chunkGraceMs } from '../host/capacity/spool-space.ts'
import type { Reply } from '../http/refusal.ts'
import type { Loop } from '../loop/loop.ts'
import { refusalOf } from '../loop/refusals.ts'
import { get, sorted, viewOf } from '../loop/tables.ts'
import type { Watchers } from '../loop/watchers.ts'
import { preferencesDirectory } from '../site/backup.ts'
import type { ChunkStore } from '../staging/chunk-store.ts'
import { archivedRange } from '../store/archive-range.ts'
import { clock } from '../system/clock.ts'
import { entropy } from '../system/entropy.ts'
import { jobSummary } from '../views/jobs/job-view.ts'
import { newestFirst } from '../views/jobs/lists/job-order.ts'
import { openLoginLinks } from './login-links.ts'
import { unbindSubject } from './subjects.ts'

const erasedAtOnce = 500

interface Parts {
  /** Returns the current settings. */
  self(): Pick<Self, 'site' | 'people'>
  readonly loop: Loop
  readonly watchers: Watchers
}

const listedMax = 100
/**
 * Marker file that exists, also across a restart, while files of an erased user may remain in the
 * spool.
 */
const erasureMark = 'erasure-pending'

export async function removeUser(
  { loop, watchers, directory }: Parts & { readonly directory: string },
  user: string,
  { cancels }: { readonly cancels: boolean },
): Reply<ForgetResponse> {
  const { tables } = loop
  const openJobs = (): Job[] =>
    Array.from(viewOf(tables).entries('jobs'), ([, job]) => job)
      .filter((job) => job.user === user && job.state.kind === 'open')
      .sort(newestFirst)
  const hasKeys = keysOf(viewOf(tables), user).some(([, { state }]) => state !== 'forgotten')
  let detail = `${user} has no registered keys at this site`
  const hadSignOn = removeSignOn(directory, user)
  await revokeInvitations({ loop, watchers }, { user, prefix: '' })
  if (hadSignOn) detail = `removed the login links and the sign-on identity of ${user}`
  // The command may be repeated with --cancel after the keys are revoked.
  if (hasKeys || get(tables, 'claimedGroups', user) || (openJobs().length === 0 && !hadSignOn)) {
    const response = await watchers.request(loop, { kind: 'userRemoved', user })
    if (response.kind !== 'done') return refusalOf(response)
    detail = response.detail
  }
  const jobs = openJobs()
  const openJobsListed = jobs.slice(0, listedMax).map((job) => jobSummary(tables, job))
  for (const { id } of cancels ? jobs : []) {
    await watchers.request(loop, { kind: 'cancelRequested', job: id })
  }
  return ok({ detail, openJobs: openJobsListed, openJobsTotal: jobs.length, cancelled: cancels })
}

/**
 * [NAME-9] Replaces the user's name with a pseudonym, and deletes the user's console preferences
 * and templates.
 */
export async function eraseUser(
  { loop, watchers, directory }: Omit<Parts, 'self'> & { readonly directory: string },
  user: string,
): Reply<{ readonly detail: string }> {
  await revokeInvitations({ loop, watchers }, { user, prefix: '' })
  const pseudonym = newPseudonym()
  const response = await eraseRecords({ loop, watchers }, { user, pseudonym })
  if (response.kind !== 'done') return refusalOf(response)
  removeSignOn(directory, user)
  for (const subdirectory of [preferencesDirectory, ownTemplatesDirectory]) {
    rmSync(join(directory, subdirectory, `${user}.json`), { force: true })
  }
  writeFileSync(join(directory, erasureMark), '')
  return ok({ detail: response.detail })
}

/** [NAME-9] Erases `USER@SITE` at a host. */
export async function eraseGuest(
  {
    loop,
    watchers,
    directory,
    store,
  }: Omit<Parts, 'self'> & { readonly directory: string; readonly store: HistoryStore },
  guest: string,
): Reply<{ readonly detail: string }> {
  const asked = { verb: 'erase_guest', guest, pseudonym: newPseudonym() } as const
  const response = await watchers.request(loop, { kind: 'operatorRequested', asked })
  if (response.kind === 'refused' && response.code !== 'not_found') return refusalOf(response)
  const count = await eraseHistory(store, asked)
  if (count === 0 && response.kind === 'refused') return refusalOf(response)
  writeFileSync(join(directory, erasureMark), '')
  return ok({ detail: `erased ${guest}; the account history shows the user as ${asked.pseudonym}` })
}

function newPseudonym(): string {
  return `erased-${toHex(entropy.randomBytes(4))}`
}

/** The state machine cannot search the archive, so it is given the user's jobs in groups. */
async function eraseRecords(
  { loop, watchers }: Omit<Parts, 'self'>,
  names: { readonly user: string; readonly pseudonym: string },
): Promise<MachineResponse> {
  const scope = indexScopes.user(names.user)
  let after = `${scope}/`
  for (let deleted = 0; ;) {
    const range = { after, before: `${scope}/~` }
    const { records } = await archivedRange(loop.tables, 'jobIndex', range, erasedAtOnce)
    const archived = records.map(([, row]) => (row as IndexRow).id)
    const response = await watchers.request(loop, {
      kind: 'userErased',
      ...names,
      archived,
      deleted,
    })
    if (response.kind !== 'refused' || response.code !== 'more') return response
    if (records.length === 0 && after === `${scope}/`) return response
    // Jobs that were archived in the meantime are newer, so the search starts again at the end.
    after = records.at(-1)?.[0] ?? `${scope}/`
    deleted += archived.length
  }
}

/** [PEER-2] Revokes the unused invitations that the user's keys with this prefix have created. */
export async function revokeInvitations(
  { loop, watchers }: Omit<Parts, 'self'>,
  { user, prefix }: { readonly user: string; readonly prefix: string },
): Promise<void> {
  for (const [hash, { issuer, usedBy }] of sorted(loop.tables, 'invites')) {
    if (usedBy !== '' || !issuer?.startsWith(prefix)) continue
    if (get(loop.tables, 'keys', issuer)?.user !== user) continue
    const secretHash = hash as Hash
    await watchers.request(loop, { kind: 'inviteRevoked', secretHash })
  }
}

/**
 * Deletes the files of erased users. The spool would otherwise keep unused files until it needs the
 * space. The deletion is delayed because garbage collection skips recent files.
 */
export async function collectErasedFiles(
  directory: string,
  chunks: Pick<ChunkStore, 'gc'>,
): Promise<void> {
  const path = join(directory, erasureMark)
  const erasedMs = () => statSync(path, { throwIfNoEntry: false })?.mtimeMs
  const since = erasedMs()
  if (since === undefined || clock.now() - since < 1.5 * chunkGraceMs) return
  await chunks.gc()
  if (erasedMs() === since) rmSync(path, { force: true })
}

/**
 * Puts a job hold on each job that has unplaced tasks and whose owner may no longer charge its
 * project.
 *
 * @param projectLeft returns that project, or undefined
 * @returns the ids of the jobs that were held
 */
export async function holdJobsOfFormerMembers(
  { self, loop, watchers }: Parts,
  projectLeft: (job: JobDocument) => Promise<string | undefined>,
): Promise<string[]> {
  const { tables } = loop
  const { site } = self()
  const held: string[] = []
  if (!hasUserRules({ view: viewOf(tables), self: self() })) return held
  const placeable = [...viewOf(tables).entries('jobs')]
    .map(([, job]) => job)
    .filter(
      (job) =>
        job.state.kind === 'open' &&
        rangesSize(
          subtractRanges(
            addRanges(job.waiting, job.parked),
            get(tables, 'jobOrders', job.id)?.held ?? [],
          ),
        ) > 0,
    )
  for (const { id } of placeable) {
    const document = documentNow(viewOf(tables), id)
    const project = document && (await projectLeft(document))
    if (!document || project === undefined) continue
    const { user, key } = document
    const response = await watchers.request(loop, {
      kind: 'verbRequested',
      job: id,
      operator: `gridnode (${user} left ${project})`,
      asked: {
        verb: 'hold',
        job: id,
        user,
        key,
        home: site,
        via: site,
        at: clock.systemNow(),
        nonce: toHex(entropy.randomBytes(16)),
      },
    })
    if (response.kind === 'done') held.push(id)
  }
  return held
}

/** Returns whether the user had or had issued an open login link, or had an OpenID Connect subject. */
function removeSignOn(directory: string, user: string): boolean {
  const links = openLoginLinks(directory).revoke(
    (link, issuer) => link.user === user || issuer?.user === user,
  )
  return unbindSubject(directory, user) || links.length > 0
}
