// Manages this site's users for the local API: proof of key ownership, key management, project
// membership and allowances.

import { chmodSync, chownSync, mkdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import type { JobSummary } from '../../protocol/api/jobs.ts'
import type {
  AccountResponse,
  AllowanceRow,
  ForgetResponse,
  KeyRow,
  NonceResponse,
  UserRow,
} from '../../protocol/api/users.ts'
import { sha256Hex, toHex } from '../../protocol/base/crypto.ts'
import { ok } from '../../protocol/base/outcome.ts'
import type { allowanceFor } from '../../protocol/machine/home/users/allowances.ts'
import { openJobsShare } from '../../protocol/machine/home/users/open-jobs.ts'
import { isActive, isKeyOf, keysOf } from '../../protocol/machine/home/users/users.ts'
import type { Event, EventOf } from '../../protocol/machine/model/events.ts'
import type { Job } from '../../protocol/machine/model/home-records.ts'
import { payerNames, projectName } from '../../protocol/machine/model/payers.ts'
import type { Self } from '../../protocol/machine/model/tables.ts'
import type { KnownKey } from '../../protocol/machine/model/user-records.ts'
import type { JobDocument } from '../../protocol/rules/jobs/job.ts'
import type { JobRequest } from '../../protocol/rules/jobs/request.ts'
import { parseSshKey } from '../../protocol/rules/jobs/users/ssh-key.ts'
import { readUser, type User } from '../../protocol/rules/jobs/users/user-note.ts'
import { outOfScope } from '../http/caller.ts'
import { refused, type ApiRefused, type Reply } from '../http/refusal.ts'
import type { Loop } from '../loop/loop.ts'
import { refusalOf } from '../loop/refusals.ts'
import { sorted, viewOf } from '../loop/tables.ts'
import type { Watchers } from '../loop/watchers.ts'
import { openRate } from '../net/rate.ts'
import type { ChunkStore } from '../staging/chunk-store.ts'
import { clock } from '../system/clock.ts'
import { entropy } from '../system/entropy.ts'
import { overviewOf } from '../views/jobs/overview.ts'
import { resultShareOf } from '../views/site/spool-share.ts'
import { allowanceRow, nearlySpentFor, withNearlySpent } from './allowance-row.ts'
import { openLoginLinks } from './login-links.ts'
import { provenUser } from './login-names.ts'
import { removeStrayFiles } from './login-proof.ts'
import { openMembership, type Member, type MembershipParts } from './membership.ts'
import { openKeyWatch, whyEnded, type KeyWatch } from './remote-keys.ts'
import { eraseUser, holdJobsOfFormerMembers, removeUser, revokeInvitations } from './remove-user.ts'
import { isSshSigned } from './ssh-proof.ts'

const nonceMs = 60_000
const noncesMax = 1_000
const sshChecksPerMinute = 10
const noteAgeMsMax = 10 * 60_000

type EventFields<Kind> = Kind extends Event['kind'] ? Omit<EventOf<Kind>, 'at' | 'request'> : never
type KeyEvent = EventFields<
  'keyProven' | 'keyRemoved' | 'tokenAdded' | 'tokenBudgetChanged' | 'keysVouched'
>

interface UsersParts extends Pick<MembershipParts, 'claims'> {
  /** Reflects the current config. */
  self(): Pick<Self, 'site' | 'people' | 'jobsOpenMax'>
  readonly chunks: Pick<ChunkStore, 'usage'>
  readonly directory: string
  readonly loop: Loop
  readonly watchers: Watchers
}

export interface Users extends Pick<MembershipParts, 'claims'> {
  readonly watchKey: KeyWatch['watch']
  /** Passes a change of keys that has been authorized to the state machine. */
  send(event: KeyEvent): Reply<{ readonly detail: string }>
  /** Returns undefined if the key or token may act under that name [NAME-1]. */
  checkProven(key: string, user: string): ApiRefused | undefined
  /** Returns undefined unless the key was revoked. A revoked key cannot be used by any caller. */
  checkNotRevoked(key: string): ApiRefused | undefined
  /**
   * Returns undefined if the job has no project, only a label, or a project to which its owner
   * belongs.
   */
  checkMembership(
    job: Pick<JobDocument, 'user' | 'project' | 'allocation'>,
  ): Promise<ApiRefused | undefined>
  /** Returns the projects of which the user is a member. */
  projectsOf(user: string): Promise<string[]>
  /** Returns the allowance that pays for a job, or undefined if there is none. */
  allowanceOf(job: Parameters<typeof allowanceFor>[1]): AllowanceRow | undefined
  /** [ALLOW-7] Returns the allowance of an open job if it is nearly exhausted. */
  nearlySpentFor(job: Job): Pick<JobSummary, 'allowance'>
  /** Applies `nearlySpentFor` to a list, computing each payer's totals only once. */
  withNearlySpent(jobs: readonly JobSummary[]): readonly JobSummary[]
  nonce(): Reply<NonceResponse>
  /** Completes a proof after the user has written the note to the file named after the nonce. */
  proveByLogin(nonce: string): Reply<{ readonly detail: string }>
  /**
   * Binds a key to a user on the administrator's authority. An SSH key is given as its public key
   * line.
   */
  bind(user: string, key: string): Reply<{ readonly detail: string }>
  remove(user: string, options: { readonly cancels: boolean }): Reply<ForgetResponse>
  erase(user: string): Reply<{ readonly detail: string }>
  /** Registers a function that is called with the name of each user who is removed or erased. */
  onRemoved(listener: (user: string) => void): void
  /**
   * [NAME-8] Puts a job hold on the jobs of users who have left their project, and returns their
   * ids.
   */
  recheckMembers(): Promise<readonly string[]>
  /** Empties `people/` except for pending proofs. Returns the names that it cannot remove. */
  removeStrayFiles(): readonly string[]
  list(user: string | undefined): readonly UserRow[]
  /** `onlyKey` omits the user's other keys. */
  account(user: string, onlyKey?: string): Promise<AccountResponse>
  /** Handles a signed request with the verb `account` or `claim`. */
  handleRequest(request: JobRequest, isAdmin: boolean): Reply<AccountResponse>
}

/** Creates the directory for login proofs. Users can create files in it but cannot list it. */
export function createProofDirectory(directory: string, socketPath: string): void {
  const path = join(directory, 'people')
  mkdirSync(path, { recursive: true })
  chownSync(path, -1, statSync(socketPath).gid)
  chmodSync(path, 0o1730)
}

export function openUsers(parts: UsersParts): Users {
  const { self, directory, loop, watchers } = parts
  const { site } = self()
  const memberOf = openMembership(parts)
  const nonces = new Map<string, number>()
  const rate = openRate(sshChecksPerMinute, 1_000)
  const keyWatch = openKeyWatch(loop.tables)
  const removalListeners: ((user: string) => void)[] = []
  const noteRemoved = (user: string): void => {
    for (const listener of removalListeners) listener(user)
    keyWatch.check()
  }
  const view = () => viewOf(loop.tables)
  const shareOf = (user: string) => ({
    ...openJobsShare({ view: viewOf(loop.tables), self: self() }, user),
    ...resultShareOf(loop.tables, parts.chunks.usage(), user),
    inputBytes: overviewOf(loop.tables)?.inputBytesOf(user) ?? 0,
  })
  const accounting = () => ({ self: self(), view: view(), now: clock.now() })

  const send = async (event: KeyEvent): Reply<{ readonly detail: string }> => {
    const response = await watchers.request(loop, event)
    keyWatch.check()
    return response.kind === 'done' ? ok({ detail: response.detail }) : refusalOf(response)
  }
  const prove = (
    identity: User,
    proof: Pick<KnownKey, 'how' | 'account' | 'login'>,
    approvedBy: string | undefined,
  ) =>
    send({
      kind: 'keyProven',
      approvedBy,
      key: identity.key,
      proven: { user: identity.user, about: identity.about, ...proof },
    })

  /** [SLICE-4] A project's slices are allocations with the project's name. */
  const chargedBy = (job: Pick<JobDocument, 'project' | 'allocation'>): string[] =>
    [job.project, job.allocation].flatMap((name) => projectName(accounting(), name) ?? [])

  const projectLeft = async (job: JobDocument, member: Member): Promise<string | undefined> => {
    const isForgotten = view().get('keys', job.key)?.state === 'forgotten'
    for (const project of chargedBy(job)) {
      if (isForgotten || (await member.isIn(project)) === false) return project
    }
    return undefined
  }

  const bind = async (
    user: string,
    text: string,
    approvedBy: string | undefined,
  ): Reply<{ readonly detail: string }> => {
    const proven = { user, how: 'bound' as const, account: -1, about: '' }
    if (/^[0-9a-f]{64}$/.test(text))
      return send({ kind: 'keyProven', key: text, proven, approvedBy })
    const ssh = parseSshKey(text)
    if (!ssh.ok) return refused('malformed', ssh.refusal)
    const { key, comment } = ssh.value
    return send({
      kind: 'keyProven',
      key: sha256Hex(`${user} ${key}`),
      proven: { ...proven, about: comment.slice(0, 100), ssh: key },
      approvedBy,
    })
  }

  const claim = async (request: JobRequest): Reply<{ readonly detail: string }> => {
    const { person: note, signature } = request.claim ?? { person: '', signature: '' }
    const identity = readUser(note)
    if (!identity.ok) return refused('malformed', `invalid claim: ${identity.refusal}`)
    const { user, key, at } = identity.value
    const isFor = identity.value.site === site && key === request.key && user === request.user
    if (!isFor || Math.abs(clock.systemNow() - at) > noteAgeMsMax) {
      return refused(
        'no_proof',
        'the claim is for another site or key, or is older than 10 minutes',
      )
    }
    if (!rate.allow(user)) return refused('busy', 'too many claims; try again in a minute')
    const known = keysOf(view(), user).flatMap(([id, { state, ssh }]) =>
      state === 'good' && ssh !== undefined ? [{ id, ssh }] : [],
    )
    const signed =
      known.length === 0
        ? { ok: false as const, refusal: `${user} has no SSH key registered at this site` }
        : await isSshSigned(
            note,
            signature,
            known.map(({ ssh }) => ssh),
          )
    if (!signed.ok) return refused('no_proof', `proof by SSH key failed: ${signed.refusal}`)
    // The check does not tell which key has signed, so all of them must have outlasted it.
    if (known.some(({ id }) => !isKeyOf(view(), id, user))) {
      return refused('no_proof', `an SSH key of ${user} was revoked during the proof; try again`)
    }
    return prove(identity.value, { how: 'ssh', account: -1 }, known[0]!.id)
  }

  /** Unlike a logout, this suggests a theft, so the key's login links and invitations end too. */
  const revoke = async (user: string, prefix: string): Reply<{ readonly detail: string }> => {
    const done = await send({ kind: 'keyRemoved', user, key: prefix })
    if (done.ok) {
      openLoginLinks(directory).revoke(
        (_, issuer) => issuer?.user === user && issuer.key.startsWith(prefix),
      )
      await revokeInvitations(parts, { user, prefix })
    }
    return done
  }

  const change = async (request: JobRequest): Reply<{ readonly detail: string }> => {
    const { user, keys = {} } = request
    if (keys.remove !== undefined) return revoke(user, keys.remove)
    if (keys.add === undefined) return ok({ detail: '' })
    // A user key must be proven, because its public half is not secret.
    if (/^[0-9a-f]{64}$/.test(keys.add)) {
      return refused(
        'malformed',
        'expected an SSH public key line (a .pub file); to prove a user key, run gridnode account',
      )
    }
    return bind(user, keys.add, request.key)
  }

  return {
    claims: parts.claims,
    watchKey: keyWatch.watch,
    send,
    checkProven(key, user) {
      if (isKeyOf(view(), key, user)) return undefined
      const { token, user: owner } = view().get('keys', key) ?? {}
      if (token && owner !== user) {
        return refused('not_yours', `the token ${token.name} does not belong to ${user}`)
      }
      if (token?.scope === 'allocations') return { ok: false, refusal: outOfScope(token) }
      if (token) return this.checkNotRevoked(key)
      return refused(
        'unproven',
        `key ${key.slice(0, 8)} is not registered for ${user}; run gridnode account to prove ` +
          'it with your login',
      )
    },
    checkNotRevoked(key) {
      const known = view().get('keys', key)
      if (!known || isActive(known, clock.now())) return undefined
      const { token, how, untilEpochMs } = known
      if (token || how === 'remote') {
        // A login that has only expired can be proven again.
        const reason = !token && untilEpochMs !== undefined ? 'unproven' : 'no_login'
        return refused(reason, whyEnded(known, clock.now()))
      }
      return refused(
        'not_yours',
        `key ${key.slice(0, 8)} was revoked; delete its file to generate a new key`,
      )
    },
    async checkMembership(job) {
      const member = memberOf(job.user)
      for (const project of chargedBy(job)) {
        if (await member.isIn(project)) continue
        return refused(
          'not_in_project',
          `${job.user} is not a member of project ${project}; ${member.advice(project)}`,
        )
      }
      return undefined
    },
    async projectsOf(user) {
      const member = memberOf(user)
      const projects: string[] = []
      for (const name of payerNames(accounting(), 'project')) {
        if (await member.isIn(name)) projects.push(name)
      }
      return projects
    },
    recheckMembers() {
      const members = new Map<string, Member>()
      return holdJobsOfFormerMembers(parts, (job) => {
        if (!members.has(job.user)) members.set(job.user, memberOf(job.user))
        return projectLeft(job, members.get(job.user)!)
      })
    },
    removeStrayFiles: () =>
      removeStrayFiles(join(directory, 'people'), (name) => (nonces.get(name) ?? 0) >= clock.now()),
    allowanceOf: (job) => allowanceRow(accounting(), job),
    nearlySpentFor: (job) => nearlySpentFor(accounting(), job),
    withNearlySpent: (jobs) => withNearlySpent(accounting(), jobs),
    async nonce() {
      const now = clock.now()
      for (const [one, until] of nonces) if (until < now) nonces.delete(one)
      if (nonces.size >= noncesMax)
        return refused('busy', 'too many pending proofs; try again later')
      const nonce = toHex(entropy.randomBytes(16))
      nonces.set(nonce, now + nonceMs)
      return ok({ site, nonce, directory: join(directory, 'people') })
    },
    async proveByLogin(nonce) {
      const until = nonces.get(nonce)
      nonces.delete(nonce)
      if (until === undefined || until < clock.now()) {
        return refused('no_proof', 'the nonce is unknown or has expired; request a new one')
      }
      const path = join(directory, 'people', nonce)
      const proven = await provenUser(
        loop.tables,
        path,
        (one) => one.nonce === nonce && one.site === site,
      )
      if (!proven.ok) return proven
      return prove(proven.value.identity, { how: 'login', ...proven.value.proof }, undefined)
    },
    bind: (user, key) => bind(user, key, undefined),
    async remove(user, options) {
      const done = await removeUser(parts, user, options)
      noteRemoved(user)
      if (done.ok) await this.recheckMembers()
      return done
    },
    async erase(user) {
      const done = await eraseUser(parts, user)
      if (done.ok) noteRemoved(user)
      return done
    },
    onRemoved: (listener) => void removalListeners.push(listener),
    list(user) {
      const users = Map.groupBy(
        sorted(loop.tables, 'keys').filter(
          ([, key]) => isListed(key) && (user === undefined || key.user === user),
        ),
        ([, key]) => key.user,
      )
      return [...users].map(([name, keys]) => {
        const account = keys.find(([, key]) => key.account >= 0)?.[1].account
        return { user: name, keys: keys.map(keyRow), ...(account !== undefined && { account }) }
      })
    },
    async handleRequest(request, isAdmin) {
      const { user, key } = request
      const token = view().get('keys', key)?.token
      if (token) {
        if (request.verb === 'claim' || request.keys)
          return { ok: false, refusal: outOfScope(token) }
        return this.checkProven(key, user) ?? ok(await this.account(user, key))
      }
      // [NAME-1] A caller on the admin socket is trusted.
      const bound = isAdmin && !isKeyOf(view(), key, user) ? await this.bind(user, key) : undefined
      if (bound && !bound.ok) return bound
      const done =
        request.verb === 'claim'
          ? await claim(request)
          : isKeyOf(view(), key, user)
            ? await change(request)
            : this.checkProven(key, user)
      return done && !done.ok ? done : ok(await this.account(user))
    },
    async account(user, onlyKey) {
      const keys = keysOf(view(), user)
        .filter(([key, one]) => (onlyKey === undefined ? isListed(one) : key === onlyKey))
        .map(keyRow)
      const projects = await this.projectsOf(user)
      const allowances = [undefined, ...projects].flatMap(
        (project) => this.allowanceOf({ user, ...(project !== undefined && { project }) }) ?? [],
      )
      return {
        user,
        site,
        keys,
        ...(projects.length > 0 && { projects }),
        allowances,
        share: shareOf(user),
      }
    },
  }
}

/** The tokens of tasks are not listed, because their jobs manage them. */
function isListed(key: KnownKey): boolean {
  return isActive(key) && key.token?.parent === undefined
}

function keyRow([key, { how, about, sinceEpochMs, untilEpochMs, ssh }]: readonly [
  string,
  KnownKey,
]): KeyRow {
  return {
    key,
    how,
    about,
    sinceEpochMs,
    isSsh: ssh !== undefined,
    ...(untilEpochMs !== undefined && { untilEpochMs }),
  }
}
