// Simulates a federation in virtual time: sites, users and faults. Everything derives from the
// profile, so the same seed produces a byte-identical transcript. The phases of a run are in
// run.ts.

import { sha256Hex } from '../../protocol/base/crypto.ts'
import { microcredits } from '../../protocol/base/units.ts'
import type { MachineResponse } from '../../protocol/machine/model/effects.ts'
import { encodeMessage } from '../../protocol/machine/model/messages.ts'
import type { SignedJob } from '../../protocol/rules/jobs/job.ts'
import type { JobRequest } from '../../protocol/rules/jobs/request.ts'
import { encodeJoinRequest } from '../../protocol/rules/ledger/membership.ts'
import { simulatedPieces } from './actors/pieces.ts'
import { checkAllowances } from './allowances.ts'
import { checkAdoptionSent } from './checks/adoption.ts'
import { checkBookings } from './checks/bookings.ts'
import { checkIndex } from './checks/check-index.ts'
import { checkLeases } from './checks/lives.ts'
import { checkHeard, checkSent, checkSite } from './checks/oracle.ts'
import { checkTokenBudgets } from './checks/token-budgets.ts'
import { createNetwork } from './network.ts'
import { noFaults, type Profile } from './profile.ts'
import { seededRandom, spread, type Random } from './random.ts'
import { found, genesisOf, join } from './site/identity.ts'
import {
  failOver,
  longOutage,
  openMachine,
  type Machine,
  type Surroundings,
} from './site/machine.ts'
import { startMachine } from './site/process.ts'
import { virtualTime } from './virtual-time.ts'
import type { SubmittedJob, World } from './world-state.ts'

export const startEpochMs = 1_750_000_000_000

export interface WorldOptions {
  /** Called with each line of the transcript. */
  readonly trace?: (line: string) => void
  /** Keeps the whole transcript. */
  readonly keep?: boolean
  readonly surroundings?: Pick<Surroundings, 'partners' | 'creditByDefault' | 'writing'>
}

const askAgainMs = 5_000
const poorMs = 10_000
const linesKept = 400
const overheardKept = 300
/** Checks every nth commit. */
const checkEvery = 16

export function createWorld(profile: Profile, options: WorldOptions = {}): World {
  const time = virtualTime(startEpochMs)
  const { faults } = profile
  const network = createNetwork({
    time,
    random: seededRandom(profile.seed, 'network'),
    delayMsMax: faults.delayMsMax,
    loss: faults.loss,
    doubled: faults.doubled,
    overtaking: faults.overtaking,
  })
  const lines: string[] = []
  const requests = new Map<string, (answer: MachineResponse) => void>()
  const said = new Map<string, string>()
  const interruptible = new Set<string>()
  const downs = seededRandom(profile.seed, 'downs')
  const takeovers = seededRandom(profile.seed, 'fault takeover')
  let [rolling, lineCount, commits, crashes, asked, messages] = [0, 0, 0, 0, 0, 0]

  const log = (text: string): void => {
    const line = `${((time.now() - startEpochMs) / 1_000).toFixed(3).padStart(9)} ${text}`
    rolling = spread(`${rolling} ${line}`)
    lineCount++
    lines.push(line)
    if (options.keep !== true && lines.length > 2 * linesKept) lines.splice(0, linesKept)
    options.trace?.(line)
  }

  const surroundings: Surroundings = {
    ...options.surroundings,
    time,
    network,
    profile,
    faults: () => (world.healed ? noFaults : faults),
    machine: (site) => world.machines.find(({ identity }) => identity.site === site),
    sites: () => world.machines.map(({ identity }) => identity.site),
    isInterruptible: (job) => interruptible.has(job),
    point: (machine, what) => world.point(machine, what),
    answered(request, answer) {
      requests.get(request)?.(answer)
      requests.delete(request)
    },
    sent(machine, to, message) {
      messages++
      if (!machine.lie) checkSent(machine, message)
      checkAdoptionSent(machine, to, message)
      const { site: from } = machine.identity
      world.overheard.push({ from, to, encoded: encodeMessage(message), atMs: time.now() })
      if (world.overheard.length > overheardKept) world.overheard.shift()
    },
    received(encoded) {
      if (faults.restoreEveryMs > 0) checkHeard(said, encoded)
    },
    committed(machine) {
      checkBookings(machine)
      if (++commits % checkEvery !== 0) return
      checkSite(machine)
      checkAllowances(machine)
      checkTokenBudgets(profile, machine)
      checkIndex(machine)
      checkLeases(machine)
    },
    crashed(machine, why) {
      crashes++
      if (why === longOutage) return
      if (!world.healed && takeovers.bernoulli(faults.takeovers)) failOver(machine)
      if (!world.healed && downs.bernoulli(faults.changes)) change(machine, downs)
      time.after(world.downMs(), () => startMachine(machine))
    },
    log: (machine, what) => log(`${machine.identity.site.split('.')[0]}: ${what}`),
  }

  /** No allocation has been granted yet. The owner retries, and gives up when the faults end. */
  const poor = (machine: Machine, signed: SignedJob, alter?: JobRequest): void => {
    world.jobs.delete(signed.id)
    if (!world.healed) time.after(poorMs, () => world.submit(machine, signed, alter))
  }

  const world: World = {
    profile,
    time,
    network,
    machines: profile.sites.map((_, at) => openMachine(surroundings, at)),
    jobs: new Map(),
    overheard: [],
    point: () => false,
    healed: false,
    downMs: () =>
      downs.bernoulli(150) ? downs.between(60_000, 200_000) : downs.between(1_000, 15_000),
    lines,
    log,
    hash: () => `${(rolling >>> 0).toString(16).padStart(8, '0')} ${lineCount}`,
    counts: () => ({ lines: lineCount, commits, crashes, messages }),
    ask(machine, asking) {
      let left = asking.times
      let over = false
      const attempt = (): void => {
        if (over || left-- === 0) return
        asking.before?.()
        const request = `r${++asked}`
        requests.set(request, (answer) => {
          if (over) return
          over = true
          asking.answered(answer)
        })
        machine.process?.loop.push(asking.ask(request))
        time.after(askAgainMs, attempt)
      }
      attempt()
    },
    submit(machine, signed, alter) {
      const job: SubmittedJob = {
        site: machine.identity.site,
        signed,
        constraints: alter?.change,
        answered: false,
        cancelled: false,
      }
      world.jobs.set(signed.id, job)
      if (alter?.change?.interruptible === 1) interruptible.add(signed.id)
      world.ask(machine, {
        times: 1_000,
        before: () => void machine.spool.inputs.add(signed.id),
        ask: (request) => ({
          kind: 'jobSubmitted',
          request,
          job: signed,
          ...(alter && { alter }),
          ...simulatedPieces(signed.document),
        }),
        answered(answer) {
          log(`user: ${signed.document.name} (${signed.id}) ${answer.kind}`)
          if (answer.kind === 'submitted') job.answered = true
          // The disk was restored to a state before the job's parent was submitted.
          else if (answer.kind === 'refused' && answer.code === 'over_allowance') {
            world.jobs.delete(signed.id)
          } else if (answer.kind === 'refused' && answer.code === 'bad_dependency') {
            world.jobs.delete(signed.id)
          } else if (answer.kind === 'refused' && ['too_late', 'bad_wish'].includes(answer.code)) {
            world.jobs.delete(signed.id)
          } else if (answer.kind === 'refused' && answer.code === 'token_ended') {
            world.jobs.delete(signed.id)
          } else if (answer.kind === 'refused' && answer.code === 'no_allocation') {
            poor(machine, signed, alter)
          } else throw new Error(`a job was not taken: ${JSON.stringify(answer)}`)
        },
      })
    },
    cancel(machine, id) {
      const job = world.jobs.get(id)
      if (!job?.answered) return
      job.cancelled = true
      log(`user: cancels ${id}`)
      world.ask(machine, {
        times: 1_000,
        ask: (request) => ({ kind: 'cancelRequested', request, job: id }),
        answered: () => undefined,
      })
    },
    enrol: (count) => enrol(world, count),
  }
  return world
}

/**
 * Changes the config or the clock of a site that is down. Limits only increase, so that the oracle
 * can check them.
 */
function change(machine: Machine, random: Random): void {
  switch (random.int(3)) {
    case 0:
      machine.skewMs += random.between(-200_000, 200_000)
      break
    case 1:
      machine.coreHour = microcredits(BigInt(random.between(0, 30)) * 100_000n)
      break
    default:
      machine.creditLimit = microcredits(machine.creditLimit * 2n + 100_000n)
  }
}

function enrol(world: World, count?: number): void {
  const { machines, profile } = world
  const [founder, ...others] = machines.slice(0, count)
  if (!founder) return
  const nonce = sha256Hex(`seed ${profile.seed}`).slice(0, 32)
  const founded = found(founder.identity, nonce, startEpochMs)
  founder.disk.install(founded.writes)
  founder.federation = founded.federation
  startMachine(founder)
  const next = (at: number): void => {
    const newcomer = others[at]
    const late = profile.late && at > 0 && newcomer === others.at(-1)
    if (newcomer && late) {
      const sponsored = (): void =>
        admit(world, { newcomer, sponsor: machines[1]! }, () => undefined)
      world.time.after(seededRandom(profile.seed, 'late').int(profile.minutes * 60_000), sponsored)
    } else if (newcomer) {
      const sponsor = machines[Math.floor(at / 2)]!
      admit(world, { newcomer, sponsor }, () => next(at + 1))
    }
  }
  next(0)
}

export function admit(
  world: World,
  {
    newcomer,
    sponsor,
    epochMs = startEpochMs,
  }: { newcomer: Machine; sponsor: Machine; epochMs?: number },
  then: () => void,
): void {
  const { federation } = sponsor
  if (!federation) throw new Error('the sponsor is a member')
  const secret = sha256Hex(`secret ${newcomer.identity.site}`).slice(0, 32)
  const genesis = genesisOf(newcomer.identity, federation, epochMs)
  const { addresses } = newcomer.identity
  const expiresEpochMs = epochMs + 86_400_000
  const encoded = encodeJoinRequest({ secret, genesis, addresses: [...addresses] })
  const request = (): void =>
    world.ask(sponsor, {
      times: 100,
      ask: (name) => ({ kind: 'joinRequested', request: name, encoded }),
      answered(answer) {
        // The sponsor's disk was restored to a state before the invitation.
        if (answer.kind === 'refused' && answer.code === 'bad_token') return invite()
        if (answer.kind === 'refused' && answer.code === 'busy') {
          return world.time.after(5_000, request)
        }
        if (answer.kind !== 'joined') throw new Error(`not admitted: ${JSON.stringify(answer)}`)
        newcomer.disk.install(join(newcomer.identity, genesis, answer.encoded))
        newcomer.federation = federation
        startMachine(newcomer)
        then()
      },
    })
  const invite = (): void =>
    world.ask(sponsor, {
      times: 100,
      ask: (name) => ({
        kind: 'inviteRequested',
        issuer: undefined,
        request: name,
        secretHash: sha256Hex(secret),
        expiresEpochMs,
      }),
      answered: request,
    })
  invite()
}
