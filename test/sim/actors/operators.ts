// Simulates operators who occasionally run accounting commands, valid or not, on whatever is open
// at their site.

import type { Sid } from '../../../protocol/base/ids.ts'
import { draft } from '../../../protocol/base/tables.ts'
import { microcredits } from '../../../protocol/base/units.ts'
import type { OperatorRequest } from '../../../protocol/machine/model/operator-requests.ts'
import type { CoreTables } from '../../../protocol/machine/model/tables.ts'
import { isFaultless } from '../profile.ts'
import { seededRandom, type Random } from '../random.ts'
import { rows, type Machine } from '../site/machine.ts'
import type { World } from '../world-state.ts'

/** The number of operator commands in a run. Some are refused. */
const wordsPerRun = 12

export function startOperators(world: World): void {
  const { profile, time, machines } = world
  if (profile.faults.grantEveryMs > 0) startRelations(world)
  for (let index = 0; index < wordsPerRun; index++) {
    const random = seededRandom(profile.seed, `operator ${index}`)
    const machine = random.pick(machines)
    time.after(random.int(profile.minutes * 60_000), () => {
      const word = wordAt(machine, random)
      if (!word) return
      command(world, machine, word)
      if (word.verb === 'dispute') concedeLater(world, machine, word.hold)
    })
  }
}

function command(world: World, machine: Machine, asked: OperatorRequest, then?: () => void): void {
  world.log(`operator of ${machine.identity.site}: ${asked.verb}`)
  world.ask(machine, {
    times: 1_000,
    ask: (request) => ({ kind: 'operatorRequested', request, asked }),
    answered(answer) {
      world.log(`operator of ${machine.identity.site}: ${answer.kind}`)
      then?.()
    },
  })
}

/** [TRANCHE-9] Only an operator ends a dispute. This one does so after the faults. */
function concedeLater(world: World, machine: Machine, hold: string): void {
  world.time.after((world.profile.minutes + 1) * 60_000, () => {
    const record = rows(machine, 'ledgerHolds').find(({ sid }) => sid === hold)
    if (record?.disputed && record.endedIndex === 0)
      command(world, machine, { verb: 'accept', hold })
  })
}

/** In runs with allocations, a host records a payment, and blocks a site for some seconds. */
function startRelations(world: World): void {
  const random = seededRandom(world.profile.seed, 'relations')
  for (const machine of world.machines) {
    const { site } = random.pick(world.machines).identity
    const amount = microcredits(BigInt(random.between(1, 2_000)))
    const say = (asked: OperatorRequest, then?: () => void): void =>
      command(world, machine, asked, then)
    world.time.after(random.int(world.profile.minutes * 60_000), () => {
      say({ verb: 'settle_allocations', site, amount, reference: 'a transfer' })
      // A block terminates running tasks, but a calm run guarantees one attempt for each task.
      if (isFaultless(world.profile)) return
      say({ verb: 'block', site, reason: 'a whim' }, () =>
        world.time.after(5_000, () => say({ verb: 'unblock', site })),
      )
    })
  }
}

function wordAt(machine: Machine, random: Random): OperatorRequest | undefined {
  const tables = machine.process?.loop.tables
  if (!tables) return undefined
  const view = draft<CoreTables>(tables)
  const { site } = machine.identity
  const others = [...view.entries('members')]
    .map(([, member]) => member.site)
    .filter((other) => other !== site)
  if (others.length === 0) return undefined
  const amount = microcredits(BigInt(random.between(1, 50_000)))
  const [payment] = [...view.entries('ledgerProposals')].flatMap(([sid, proposal]) =>
    proposal.kind === 'settle' && proposal.to === site ? [sid] : [],
  )
  if (payment !== undefined) return { verb: 'settle_agree', settle: payment }
  const hold = [...view.entries('ledgerHolds')].find(([, one]) => one.endedIndex === 0)?.[0]
  const pay: OperatorRequest = {
    verb: 'settle',
    site: random.pick(others),
    amount,
    payer: random.pick(['us', 'them']),
    reference: `payment ${random.int(1_000)}`,
  }
  return hold === undefined ? pay : random.pick([pay, ...aboutHold(hold as Sid, amount)])
}

function aboutHold(hold: Sid, amount: ReturnType<typeof microcredits>): OperatorRequest[] {
  return [
    { verb: 'accept', hold },
    { verb: 'dispute', hold, contested: amount, reason: 'a whim', doc: '' },
    { verb: 'offer', hold, amount },
    { verb: 'agree', hold },
    { verb: 'clause', hold },
    { verb: 'forgive_claim', hold, amount },
  ]
}
