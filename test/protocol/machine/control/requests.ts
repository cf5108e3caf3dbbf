// Builds remote jobs and sends their owner's requests, for the tests of job control.

import type { MachineResponse, Effect } from '../../../../protocol/machine/model/effects.ts'
import type { Job } from '../../../../protocol/machine/model/home-records.ts'
import type { SignedJob } from '../../../../protocol/rules/jobs/job.ts'
import type { JobRequest } from '../../../../protocol/rules/jobs/request.ts'
import { jobWith } from '../../../sim/actors/users.ts'
import { carry, dispatch, view, type Site, type World } from '../pair.ts'

let asked = 0

export function request(change: Partial<JobRequest> & Pick<JobRequest, 'verb'>): JobRequest {
  const nonce = (++asked).toString(16).padStart(32, '0')
  return {
    job: '',
    user: 'ada',
    key: '00'.repeat(32),
    home: '',
    via: 'a.test' as never,
    at: 0,
    nonce,
    ...change,
  }
}

export function ask(world: World, home: Site, job: SignedJob, change: JobRequest, keep?: Keep) {
  const effects = dispatch(world, home, {
    kind: 'verbRequested',
    request: 'r',
    job: job.id,
    asked: change,
  })
  carry(world, keep)
  const told = effects.find(
    (effect): effect is Extract<Effect, { kind: 'answer' }> => effect.kind === 'answer',
  )
  return told!.answer
}

type Keep = Parameters<typeof carry>[1]

export const remoteJob = (change: Parameters<typeof jobWith>[0] = {}): SignedJob =>
  jobWith({
    place: 'remote',
    inputs: '',
    inputs_bytes: 0,
    tasks: '1-4',
    array: 1,
    ...change,
  })

export const jobOf = (home: Site, { id }: SignedJob): Job => view(home).get('jobs', id)!
export const detail = (answer: MachineResponse): string =>
  answer.kind === 'done' || answer.kind === 'refused' ? answer.detail : ''
