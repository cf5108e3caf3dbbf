// Issues the tokens of jobs that may submit jobs to their hosts [CHILD-2]. All tasks of a job at
// one host share a token, which the state machine revokes after the last of them (children.ts).
//
// Invariant: no seed is stored. It is derived from the site's secret and the token's record, so a
// host that asks again, even after a restart of either daemon, receives the same token.

import { keyPairFromSeed, sha256, toHex, type KeyPair } from '../../protocol/base/crypto.ts'
import type { JobId, SiteName } from '../../protocol/base/ids.ts'
import { childBudgetOf, mayHoldToken } from '../../protocol/machine/home/users/children.ts'
import { tokensOfJob } from '../../protocol/machine/home/users/tokens.ts'
import { vouchOfToken } from '../../protocol/machine/home/users/vouches.ts'
import {
  decodeTaskTokenRequest,
  encodeTaskTokenResponse,
  type TaskTokenResponse,
} from '../../protocol/rules/jobs/users/task-token.ts'
import { tokenSecondsMax } from '../../protocol/rules/jobs/users/token.ts'
import type { Loop } from '../loop/loop.ts'
import { get, viewOf } from '../loop/tables.ts'
import type { Watchers } from '../loop/watchers.ts'
import { clock } from '../system/clock.ts'

interface TaskTokenParts {
  readonly site: SiteName
  readonly loop: Pick<Loop, 'tables' | 'push'>
  readonly watchers: Pick<Watchers, 'request'>
  readonly secret: Uint8Array
}

/** Returns the handler of the hosts' requests. */
export function taskTokenIssuer(
  parts: TaskTokenParts,
): (from: SiteName, message: string) => Promise<string> {
  /** Concurrent requests for one job and host must not create several tokens. */
  const pending = new Map<string, Promise<TaskTokenResponse>>()

  function respond(
    host: SiteName,
    message: string,
  ): Promise<TaskTokenResponse> | TaskTokenResponse {
    const { tables } = parts.loop
    const tranche = get(tables, 'homeTranches', decodeTaskTokenRequest(message) ?? '')
    if (tranche?.host !== host || !mayHoldToken(viewOf(tables), tranche.job, host)) {
      return { kind: 'refused', detail: `${host} has no task of this job that may submit jobs` }
    }
    const name = `${tranche.job} ${host}`
    const issuing =
      pending.get(name) ?? issue(parts, tranche.job, host).finally(() => pending.delete(name))
    pending.set(name, issuing)
    return issuing
  }

  return async (from, message) => encodeTaskTokenResponse(await respond(from, message))
}

async function issue(
  { site, loop, watchers, secret }: TaskTokenParts,
  job: JobId,
  host: SiteName,
): Promise<TaskTokenResponse> {
  const view = viewOf(loop.tables)
  const keyUntil = (epochMs: number): KeyPair =>
    keyPairFromSeed(sha256(`gridnode/v1/task-token\n${job} ${host} ${epochMs}\n`, secret))
  const active = tokensOfJob(view, job).find(
    ([id, { about, untilEpochMs = 0 }]) =>
      about === host && toHex(keyUntil(untilEpochMs).publicKey) === id,
  )
  const untilEpochMs = active?.[1].untilEpochMs ?? clock.now() + tokenSecondsMax * 1_000
  const key = keyUntil(untilEpochMs)
  const { publicKey, secretKey } = key
  const { user, key: to } = view.get('jobNotes', job)!.document
  const token = {
    user,
    name: `job-${job}`,
    scope: 'submit' as const,
    budget: childBudgetOf(view, job)!,
    parent: job,
    about: host,
    untilEpochMs,
    vouches: [vouchOfToken(key, { user, untilEpochMs }, { home: site, to })],
  }
  const response = active
    ? undefined
    : await watchers.request(loop, {
        kind: 'tokenAdded',
        key: toHex(publicKey),
        token,
        approvedBy: undefined,
      })
  return response?.kind === 'refused'
    ? { kind: 'refused', detail: response.detail }
    : { kind: 'token', seed: toHex(secretKey) }
}
