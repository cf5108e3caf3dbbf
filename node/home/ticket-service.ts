// Issues tickets to the hosts of local jobs, from the secrets that users submit with them [DATA-9].
//
// Invariants: only the host of a tranche gets tickets, and only while it holds the lease. The URLs
// come from lists that the owner or the home wrote, never from a tree that a host returned. A
// secret is used only for its own origin. S3 keys and logins for a token service are never sent.

import { parseHash, type JobId, type SiteName } from '../../protocol/base/ids.ts'
import { ok, refuse, type Outcome } from '../../protocol/base/outcome.ts'
import { rangesHave, rangesValues } from '../../protocol/base/ranges.ts'
import type { Tables } from '../../protocol/base/tables.ts'
import { leaseUntil } from '../../protocol/machine/home/leases.ts'
import type { HomeTranche } from '../../protocol/machine/model/home-records.ts'
import { taskKey } from '../../protocol/machine/model/tables.ts'
import { dataListPath } from '../../protocol/rules/jobs/data/data-list.ts'
import type { Secret } from '../../protocol/rules/jobs/data/secrets.ts'
import {
  decodeTicketRequest,
  encodeTicketResponse,
  firstThatFit,
  inheritedSecretName,
  isArrayJob,
  outputUrl,
  type TicketGrant,
  type TicketItem,
  type TicketRequest,
  type TicketResponse,
} from '../../protocol/rules/jobs/data/tickets.ts'
import { inheritedListPath } from '../../protocol/rules/jobs/data/uploads.ts'
import type { JobDocument, SignedJob } from '../../protocol/rules/jobs/job.ts'
import { pathErrorOf } from '../../protocol/rules/jobs/manifest.ts'
import { DataError, type HttpClient } from '../data/interface.ts'
import { basicAuthorization, requestPullToken, revealsPassword } from '../data/registry-token.ts'
import { presign, signedUrlSeconds } from '../data/s3.ts'
import { ServerBusy } from '../data/status.ts'
import { operationOf, type Operation } from '../data/upload.ts'
import { get, viewOf } from '../loop/tables.ts'
import type { ChunkStore } from '../staging/chunk-store.ts'
import { clock } from '../system/clock.ts'
import { messageOf } from '../system/failure.ts'
import type { Logger } from '../system/logger.ts'
import { checkSecrets, inheritedSecrets, secretForInherited, secretsByName } from './job-secrets.ts'
import { openSecretFiles, type JobSecrets } from './secret-files.ts'
import { openSourceIndexes, type SourceIndex } from './source-index.ts'

interface TicketServiceParts {
  readonly site: SiteName
  /** The site's data directory. */
  readonly directory: string
  readonly tables: Tables
  readonly store: ChunkStore
  /** Applies the home's own guard, because users choose the URL of a token service. */
  readonly client: HttpClient
  readonly logger: Logger
}

export interface TicketService {
  handle(from: SiteName, message: string): Promise<string>
  /**
   * Checks and stores the secrets of a job, and then calls `submit`. The refusal is a message for
   * the user.
   *
   * @throws StagingError if the job's data list cannot be read
   */
  admit<T>(
    job: SignedJob,
    secrets: readonly Secret[],
    submit: () => Promise<T>,
    variables?: string,
  ): Promise<Outcome<T, { readonly reason: 'conflict'; readonly detail: string }>>
  /** [OWNER-3] Returns '' if the job has none. */
  privateVariablesOf(job: JobId): string
  /** Deletes the secrets of a job that has finished. */
  release(job: JobId): void
}

type RegistrySecret = Extract<Secret, { kind: 'registry' }>

/** What a tranche may access. */
interface Scope {
  readonly tranche: HomeTranche
  readonly document: JobDocument
  readonly secrets: JobSecrets | undefined
  readonly named: ReadonlyMap<string, Secret>
  readonly indexes: readonly (SourceIndex | undefined)[]
  /** Returns the grant for a registry. All blobs of a request share it. */
  pull(secret: RegistrySecret): Promise<TicketGrant>
}

/** Leaves a third of a signed URL's lifetime for delays and clock differences. */
const ticketValidMs = (signedUrlSeconds * 1000 * 2) / 3
const tokenTimeoutMs = 20_000
const failureCachedMs = 1_000
const limitCachedMs = 10_000

export function openTicketService(parts: TicketServiceParts): TicketService {
  const { site, tables, logger } = parts
  const files = openSecretFiles(parts)
  const indexes = openSourceIndexes(parts.store)
  const tokens = openPullTokens(parts)

  const respond = async (from: SiteName, request: TicketRequest): Promise<TicketResponse> => {
    const tranche = get(tables, 'homeTranches', request.tranche)
    const document = tranche && get(tables, 'jobNotes', tranche.job)?.document
    const state = tranche?.state.kind
    if (tranche?.host === from && state === 'lapsed' && tranche.adoption) {
      return { kind: 'retry', detail: 'the lease has expired' }
    }
    // A host starts staging when it accepts an award, before the home has received its response.
    if (!document || tranche.host !== from || (state !== 'awarded' && state !== 'live')) {
      const denial = denied(`${site} has not leased this tranche to ${from}`)
      return { kind: 'grants', grants: request.items.map(() => denial) }
    }
    if (state === 'live' && leaseUntil(viewOf(tables), tranche) < clock.now()) {
      return { kind: 'retry', detail: 'the lease has expired' }
    }
    const [submitted, merged] = [parseHash(document.inputs), mergedInputs(tables, tranche)]
    const secrets = files.read(tranche.job)
    const scope: Scope = {
      tranche,
      document,
      secrets,
      named: secretsByName(secrets),
      indexes: await Promise.all([
        document.data && submitted ? indexes(submitted, dataListPath) : undefined,
        merged ? indexes(merged, inheritedListPath) : undefined,
      ]),
      pull: (secret) => tokens.grant(tranche.job, secret),
    }
    const grants = await Promise.all(request.items.map((item) => grantFor(scope, item)))
    return { kind: 'grants', grants: firstThatFit(grants, (grant) => grant) }
  }

  return {
    async handle(from, message) {
      const request = decodeTicketRequest(message)
      if (!request.ok) {
        return encodeTicketResponse({ kind: 'grants', grants: [denied('invalid ticket request')] })
      }
      try {
        return encodeTicketResponse(await respond(from, request.value))
      } catch (error) {
        // [DATA-15] A host repeats the request for ten minutes, and does not blame the source.
        if (error instanceof ServerBusy) {
          return encodeTicketResponse({
            kind: 'retry',
            detail: 'the token service limits requests',
          })
        }
        const { tranche } = request.value
        logger.warn('cannot issue tickets', { tranche, error: messageOf(error) })
        return encodeTicketResponse({
          kind: 'retry',
          detail: `${site} cannot read the job's files`,
        })
      }
    },
    async admit(job, own, submit, variables) {
      if (get(tables, 'jobs', job.id)) return ok(await submit())
      const inherited = inheritedSecrets({ tables, files }, job.document)
      const secrets = { own, inherited, ...(variables && { variables }) }
      const detail =
        (await checkSecrets({ tables, indexes }, job.document, secrets)) ??
        (await checkTokenService(parts, own)) ??
        files.checkCapacity(job.document.user, secrets)
      if (detail !== undefined) return refuse({ reason: 'conflict', detail })
      return ok(await files.store(job, secrets, submit))
    },
    privateVariablesOf: (job) => files.read(job)?.variables ?? '',
    release(job) {
      files.release(job)
      tokens.release(job)
    },
  }
}

/** Returns the tree that the home built for the first run of the tranche's tasks, if it built one. */
function mergedInputs(tables: Tables, { job, tasks, inputs, restarts }: HomeTranche) {
  if (restarts === undefined) return inputs?.tree
  const [task = 0] = rangesValues(tasks)
  return get(tables, 'homeTasks', taskKey(job, task))?.checkpoint?.firstInputs
}

async function grantFor(scope: Scope, item: TicketItem): Promise<TicketGrant> {
  const { tranche, document, secrets, named, indexes } = scope
  if (item.kind === 'read') {
    const { url, secret: name } = item
    const isListed = indexes.some((index) =>
      index?.tasks
        .get(name)
        ?.get(url)
        ?.some((task) => task === undefined || rangesHave(tranche.tasks, task)),
    )
    if (!isListed) return denied('the file is not an input of these tasks')
    const secret =
      name === inheritedSecretName
        ? secrets && secretForInherited(secrets, document, url)
        : named.get(name)
    return await ticketFor(scope, secret, url, { method: 'GET' })
  }
  const target = document.data?.out_to
  const operation = operationOf(item)
  const isAllowed = rangesHave(tranche.open, item.task) && pathErrorOf(item.path) === undefined
  if (target?.secret === undefined || !operation || !isAllowed) {
    return denied('the file is not an output of an unfinished task of this tranche')
  }
  const url = outputUrl({ url: target.url, isArray: isArrayJob(document) }, item.task, item.path)
  return await ticketFor(scope, named.get(target.secret), url, operation)
}

async function ticketFor(
  scope: Scope,
  secret: Secret | undefined,
  url: string,
  operation: Operation,
): Promise<TicketGrant> {
  if (!secret) {
    return denied(
      "the job's home no longer has the credentials, which are not part of a backup and are " +
        'deleted when the job that brought them finishes; submit the job again',
    )
  }
  const target = URL.parse(url)
  if (target?.origin !== secret.origin) return denied('the credentials are for another server')
  const ticket = { kind: 'ticket', valid_ms: ticketValidMs } as const
  if (secret.kind === 's3') {
    try {
      const signed = presign(secret, { ...operation, url }, clock.now())
      return { ...ticket, query: new URL(signed).search.slice(1) }
    } catch {
      return denied('the URL has an invalid percent-encoding')
    }
  }
  if (operation.query) return denied('a multipart upload needs an S3 key')
  if (secret.kind === 'token') return { ...ticket, authorization: `Bearer ${secret.token}` }
  if (secret.kind === 'query') {
    target.search = `?${secret.query}`
    return { ...ticket, query: target.search.slice(1) }
  }
  if (operation.method !== 'GET' || !target.pathname.startsWith(`/v2/${secret.repository}/`)) {
    return denied('the login is for another repository')
  }
  if (secret.realm !== undefined) return await scope.pull(secret)
  return { ...ticket, authorization: basicAuthorization(secret) }
}

/** Caches pull tokens in memory, so that the hosts of a job do not flood the token service. */
function openPullTokens(parts: TicketServiceParts): {
  grant(job: JobId, secret: RegistrySecret): Promise<TicketGrant>
  release(job: JobId): void
} {
  interface Cached {
    readonly name: string
    readonly grant: Promise<TicketGrant | ServerBusy>
    expiresMs: number
  }
  const cache = new Map<JobId, Cached>()
  return {
    release: (job) => void cache.delete(job),
    async grant(job, secret) {
      let cached = cache.get(job)
      if (cached?.name !== secret.name || cached.expiresMs <= clock.monotonicMs()) {
        cached = { name: secret.name, grant: pullGrant(parts, secret), expiresMs: Infinity }
        cache.set(job, cached)
      }
      const grant = await cached.grant
      const now = clock.monotonicMs()
      cached.expiresMs = Math.min(cached.expiresMs, now + cachedMsOf(grant))
      if (grant instanceof ServerBusy) throw grant
      if (grant.kind !== 'ticket') return grant
      return { ...grant, valid_ms: Math.max(0, Math.floor(cached.expiresMs - now)) }
    },
  }
}

function cachedMsOf(grant: TicketGrant | ServerBusy): number {
  if (grant instanceof ServerBusy) return grant.retryAfterMs ?? limitCachedMs
  return grant.kind === 'ticket' ? grant.valid_ms : failureCachedMs
}

async function pullGrant(
  { site, client }: TicketServiceParts,
  secret: RegistrySecret,
): Promise<TicketGrant | ServerBusy> {
  const { realm = '', service, repository } = secret
  const origin = URL.parse(realm)?.origin.slice(0, 256)
  try {
    const signal = clock.deadline(tokenTimeoutMs)
    const request = { realm, service, repository, login: secret, signal }
    const { token, validMs } = await requestPullToken(client, request)
    if (revealsPassword(token, secret)) return denied(`${origin} issues no temporary pull tokens`)
    return { kind: 'ticket', authorization: `Bearer ${token}`, valid_ms: validMs }
  } catch (error) {
    if (error instanceof ServerBusy && (error.status === 429 || error.retryAfterMs)) return error
    const code = error instanceof DataError ? error.code : 'unavailable'
    if (code === 'forbidden_address') {
      return denied(
        `${site} does not allow connections to the registry's token service; ask its ` +
          `administrator to add ${origin} to data.allow, or pull the image yourself`,
      )
    }
    return code === 'unavailable'
      ? { kind: 'unavailable', detail: `${site} gets no pull token from ${origin}` }
      : denied(`the token service ${origin} rejects the login`)
  }
}

/** Tests a registry login before the job exists. A job has one image, and so at most one login. */
async function checkTokenService(
  parts: TicketServiceParts,
  secrets: readonly Secret[],
): Promise<string | undefined> {
  const secret = secrets.find((one) => one.kind === 'registry')
  const grant = secret?.realm === undefined ? undefined : await pullGrant(parts, secret)
  return !grant || grant instanceof ServerBusy || grant.kind === 'ticket' ? undefined : grant.detail
}

function denied(detail: string): TicketGrant {
  return { kind: 'denied', detail }
}
