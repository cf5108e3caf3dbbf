// Tests that a project's home and authority both interoperate with sites that support only the
// original request.

import {
  openProjectSlices,
  type ProjectSlices,
  type ProjectSlicesParts,
} from '../../../node/home/project-slices.ts'
import { clock } from '../../../node/system/clock.ts'
import { encode } from '../../../protocol/base/encoding.ts'
import type { SiteName } from '../../../protocol/base/ids.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { microcredits } from '../../../protocol/base/units.ts'
import type { Event } from '../../../protocol/machine/model/events.ts'
import type { Project, UsersRules } from '../../../protocol/rules/jobs/users/allowance.ts'
import { assert, suite } from '../../harness.ts'
import { federation, submitJob } from '../../protocol/machine/pair.ts'
import { jobWith } from '../../sim/actors/users.ts'

const t = suite('requests to the site that owns a project')
const [authority, home] = ['a.example', 'b.example'] as SiteName[]

type Request = (question: string) => Promise<string>

/** Uses a clock that the test advances. */
function opened(
  site: SiteName,
  climate: Project,
  request: Request = async () => '',
  tables: Tables = new Map(),
): {
  readonly slices: ProjectSlices
  readonly heard: unknown[]
  pass(ms: number): Promise<void>
} {
  const people: UsersRules = { people: new Map(), projects: new Map([['climate', climate]]) }
  const heard: unknown[] = []
  const { every, monotonicMs } = clock
  let [now, look] = [0, (): void => undefined]
  clock.every = (_, fn) => {
    look = fn
    return { stop: () => undefined }
  }
  const slices = openProjectSlices({
    self: () => ({ site, people }),
    loop: {
      tables,
      push: (event: Event) => heard.push(event.kind === 'projectReceived' ? event.heard : event),
    },
    network: { request: (_: SiteName, question: string) => request(question) },
    logger: { warn: () => undefined },
  } as unknown as ProjectSlicesParts)
  clock.every = every
  return {
    slices,
    heard,
    async pass(ms) {
      now += ms
      clock.monotonicMs = () => now
      look()
      await clock.sleep(0)
      clock.monotonicMs = monotonicMs
    },
  }
}

const limited: Project = {
  people: ['ada', `bob@${home}`],
  each: microcredits(7n),
  allowance: {
    gets: microcredits(100n),
    period: 'month',
    beyond: 'stop',
    over: microcredits(0n),
  },
}

t('[SLICE-1] the owning site returns project members and limits', async () => {
  const { slices } = opened(authority!, limited)
  const { heard, pass } = opened(home!, { people: [], of: authority! }, (question) =>
    slices.answer(home!, question),
  )
  await pass(0)
  assert.equal(heard, [{ people: ['bob'], each: { amount: 7n, period: 'month' }, most: 100n }])
})

t(
  'a request is repeated after one minute if it failed, and otherwise after ten minutes',
  async () => {
    let questions = 0
    const { heard, pass } = opened(home!, { people: [], of: authority! }, async () => {
      if (++questions === 1) throw new Error('no connection')
      return encode({ known: 1, people: ['bob'] })
    })
    const after: number[] = []
    for (const ms of [0, 59_000, 1_000, 599_000, 1_000]) {
      await pass(ms)
      after.push(questions)
    }
    assert.equal([after, heard.length], [[1, 1, 2, 2, 3], 2])
  },
)

t(
  '[SLICE-2] a home requests less project credit if the cost of its most expensive task was not granted',
  async () => {
    const climate = { people: [], of: 'site-b.example' as SiteName }
    const people = { people: new Map(), projects: new Map([['climate', climate]]) }
    const [world, here] = federation(2, [{ people }])
    for (const walltime_seconds of [60, 120]) {
      submitJob(
        world,
        here!,
        jobWith({
          project: 'climate',
          place: 'remote',
          inputs: '',
          inputs_bytes: 0,
          walltime_seconds,
        }),
      )
    }
    const asked: string[] = []
    const { pass } = opened(
      here!.name,
      climate,
      async (question) => {
        asked.push(/"wanted":"(\d+)"/.exec(question)![1]!)
        if (asked.length === 1) throw new Error('no connection')
        return encode({ known: 1, people: [] })
      },
      here!.tables,
    )
    for (let minute = 0; minute < 6; minute++) await pass(60_000)
    assert.equal(asked, ['121000', '121000', '61000', '0', '121000', '61000'])
  },
)
