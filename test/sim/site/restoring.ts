// Simulates disks that are restored to an earlier state, and the operator's recovery. It runs the
// same functions as `gridnode billing ledger recover`, on the disk of a stopped machine. The mark and the
// keys are stored outside the database.

import { toHex } from '../../../protocol/base/crypto.ts'
import { append, emptyFrontier, root as rootOf } from '../../../protocol/base/merkle.ts'
import { unpack } from '../../../protocol/base/record.ts'
import { draft } from '../../../protocol/base/tables.ts'
import { importStatements } from '../../../protocol/machine/federation/import-statements.ts'
import {
  endWork,
  logRenewal,
  sealEpoch,
  sealRotation,
} from '../../../protocol/machine/federation/restore.ts'
import type { CoreTables } from '../../../protocol/machine/model/tables.ts'
import { signingTime } from '../../../protocol/machine/model/time-doubt.ts'
import {
  parseStatement,
  rootSigner,
  statementSigner,
  witnessSignerName,
} from '../../../protocol/rules/ledger/statement.ts'
import { entryKey, openHead, type Direction } from '../../../protocol/rules/ledger/tables.ts'
import type { Profile } from '../profile.ts'
import { seededRandom, type Random } from '../random.ts'
import type { VirtualTime } from '../virtual-time.ts'
import type { DiskCopy } from './disk.ts'
import { keyFor, must } from './identity.ts'
import { crash, selfOf, timeAt, type Machine } from './machine.ts'
import { siteClockOf } from './system-clock.ts'

/** A head is recorded outside the database before it is published. */
export function raiseMark(machine: Machine): void {
  const head = machine.disk.get('ledgerHead', 'head') as CoreTables['ledgerHead'] | undefined
  if (!head) return
  const { epoch, frontier } = head
  const { mark } = machine
  if (mark && mark.epoch === epoch && mark.size >= frontier.size) return
  machine.mark = { epoch, size: frontier.size, root: toHex(rootOf(frontier)) }
}

export function loseMark(machine: Machine): void {
  machine.mark = undefined
  machine.exportedEpochMs = 0
}

/** Returns why startup is refused, if the disk does not match the published head. */
export function behindMark({ mark, disk, identity }: Machine): string | undefined {
  const head = disk.get('ledgerHead', 'head') as CoreTables['ledgerHead'] | undefined
  if (head && head.epoch < identity.signer.epoch) return 'its keys are of a later epoch'
  if (!mark || !head) return undefined
  if (head.epoch !== mark.epoch) return `it is of epoch ${head.epoch}, the mark of ${mark.epoch}`
  if (head.frontier.size < mark.size) {
    return `it has ${head.frontier.size} entries, ${mark.size} were shown`
  }
  let frontier = emptyFrontier
  for (let index = 0; index < mark.size; index++) {
    const note = disk.get('ledgerEntries', entryKey(index)) as string
    frontier = append(frontier, Buffer.from(note)).frontier
  }
  return toHex(rootOf(frontier)) === mark.root ? undefined : 'it has other entries than were shown'
}

/** Recovers the site before it runs, if startup is refused or the operator knows of the restore. */
export function repairIfNeeded(machine: Machine): void {
  if (machine.restored === 'no') return
  const why = machine.restored === 'known' ? 'its disk was put back' : behindMark(machine)
  if (why === undefined) return
  machine.world.log(machine, `does not start: ${why}`)
  recoverMachine(machine)
  machine.restored = 'no'
}

/** Runs `gridnode billing ledger recover` on a stopped machine, with the entries of `--from`. */
export function recoverMachine(machine: Machine, exported: readonly string[] = []): void {
  const { disk, world } = machine
  const tables = disk.load()
  const clock = siteClockOf(machine, tables, () => undefined)
  const now = clock?.now() ?? timeAt(machine)
  const view = draft<CoreTables>(tables)
  const { identity } = machine
  for (const note of machine.renewals) must(logRenewal(view, note))
  const epoch = openHead(view).epoch + 1
  const made = (use: string) => keyFor(`${identity.site} e${epoch}`, use)
  const keys = {
    log: toHex(made('log').publicKey),
    statement: toHex(made('statement').publicKey),
    witness: toHex(made('witness').publicKey),
    network: identity.keys.network,
  }
  const root = rootSigner(identity.site, identity.root)
  const { note } = must(
    sealEpoch(view, root, { keys, at: signingTime({ now, doubt: clock?.doubt() }) }),
  )
  machine.renewals.push(note)
  must(logRenewal(view, note))
  const keepResultsMs = world.profile.keepResultsSeconds * 1_000
  const ended = endWork(view, { now, keepResultsMs })
  must(
    importStatements(
      { view, now, self: selfOf(machine, machine.federation!) },
      exported.map((entry) => must(parseStatement(entry))),
    ),
  )
  world.writing?.(machine, view.writes())
  disk.install(view.writes())
  const statement = statementSigner(identity.site, epoch, made('statement'))
  machine.identity = {
    ...identity,
    keys,
    log: made('log'),
    witness: { name: witnessSignerName(identity.site, epoch), key: made('witness') },
    signer: { site: identity.site, epoch, statement },
  }
  raiseMark(machine)
  world.log(machine, `is recovered: epoch ${epoch}, ${ended.jobs} jobs ended`)
}

/** Replaces the statement and witness keys of a stopped machine within its epoch. */
export function rotateKeys(machine: Machine): void {
  const { disk, identity, renewals } = machine
  const { site, signer } = identity
  const view = draft<CoreTables>(disk.load())
  const statement = keyFor(`${site} renewal ${renewals.length}`, 'statement')
  const witness = keyFor(`${site} renewal ${renewals.length}`, 'witness')
  const keys = { statement: toHex(statement.publicKey), witness: toHex(witness.publicKey) }
  const { note } = must(
    sealRotation(view, rootSigner(site, identity.root), { ...keys, at: timeAt(machine) }),
  )
  renewals.push(note)
  must(logRenewal(view, note))
  machine.world.writing?.(machine, view.writes())
  disk.install(view.writes())
  machine.identity = {
    ...identity,
    keys: { ...identity.keys, ...keys },
    witness: { ...identity.witness, key: witness },
    signer: { ...signer, statement: statementSigner(site, signer.epoch, statement) },
  }
  raiseMark(machine)
}

interface Backup {
  readonly takenMs: number
  readonly copy: DiskCopy
}

export interface RestoreWorld {
  readonly time: VirtualTime
  readonly profile: Profile
  readonly machines: readonly Machine[]
  readonly log: (text: string) => void
}

const backupEveryMs = 12_000
const backupsKept = 5
const noticeMs = 5_000

export interface RestorePlan {
  /** Restores the disks of one or two sites to an earlier state. */
  restore(random: Random): void
  /** Corrupts a record, so that no process starts. The operator later restores a backup. */
  rot(random: Random): void
}

/** Takes continuous backups of all sites, and simulates the operators who maintain them. */
export function planRestores(world: RestoreWorld): RestorePlan {
  const { time, machines } = world
  const backups = new Map<Machine, Backup[]>()
  const random = seededRandom(world.profile.seed, 'backups')
  const backUp = (): void => {
    const machine = random.pick(machines)
    if (machine.federation && machine.disk.damage() === undefined) {
      const kept = backups.get(machine) ?? []
      kept.push({ takenMs: time.now(), copy: machine.disk.copy() })
      backups.set(machine, kept.slice(-backupsKept))
    }
    time.after(random.between(1_000, Math.ceil((2 * backupEveryMs) / machines.length)), backUp)
  }
  const notice = (): void => {
    for (const machine of machines) {
      if (!machine.process?.loop.tables.get('quarantine')?.has('own')) continue
      machine.restored = 'known'
      crash(machine, 'stopped by its operator, who recovers it')
    }
    time.after(noticeMs, notice)
  }
  const { restoreEveryMs, rotEveryMs } = world.profile.faults
  if (restoreEveryMs > 0 || rotEveryMs > 0) {
    backUp()
    notice()
  }
  const putBack = (machine: Machine, how: 'known' | 'unnoticed', keepsMark: boolean): boolean => {
    const backup =
      backups.get(machine)?.at(how === 'known' ? random.int(backupsKept) : -1) ??
      backups.get(machine)?.[0]
    if (!backup) return false
    if (how === 'unnoticed' && (isBusy(backup.copy) || isNew(backup.copy))) return false
    if (machine.disk.damage() === undefined && isForgetful(machine, backup.copy)) return false
    if (machine.process) crash(machine, 'its disk is put back')
    machine.disk.putBack(backup.copy)
    if (machine.restored !== 'known') machine.restored = how
    machine.restores++
    if (!keepsMark) loseMark(machine)
    backups.set(
      machine,
      backups.get(machine)!.filter(({ takenMs }) => takenMs <= backup.takenMs),
    )
    world.log(
      `the disk of ${machine.identity.site} is put back by ` +
        `${time.now() - backup.takenMs} ms (${how}${keepsMark ? ', mark kept' : ''})`,
    )
    return true
  }
  return {
    rot(by) {
      const machine = by.pick(machines)
      const kept = backups.get(machine) ?? []
      const isLost = kept.length === 0 || kept.some(({ copy }) => isForgetful(machine, copy))
      if (isLost || machine.restored !== 'no' || isUnsafe()) return
      if (machine.process) crash(machine, 'its disk is damaged')
      machine.disk.rot()
      time.after(by.between(2_000, 40_000), () => {
        // Another fault may have caused a restore in the meantime.
        if (machine.disk.damage() !== undefined) putBack(machine, 'known', by.bernoulli(500))
      })
    },
    restore(by) {
      if (isUnsafe()) return
      const [first, second] = [by.pick(machines), by.pick(machines)]
      if (by.bernoulli(250)) {
        putBack(first, 'known', by.bernoulli(500))
        if (second !== first) putBack(second, 'known', by.bernoulli(500))
      } else if (!by.bernoulli(400) || !areWhole(first) || !putBack(first, 'unnoticed', false)) {
        putBack(first, 'known', by.bernoulli(500))
      }
    },
  }

  /** Peers detect a restore that skips the documented recovery, unless they have lost data too. */
  function isUnsafe(): boolean {
    return machines.some((machine) => machine.restored === 'unnoticed' && !isHeard(machine))
  }

  /** A site whose admission is recorded only on this disk would have to be invited again. */
  function isForgetful(machine: Machine, copy: DiskCopy): boolean {
    return machines.some(({ identity, federation }) => {
      const { site } = identity
      const isOther = federation && site !== machine.identity.site
      if (!isOther || copy.get('members')?.has(site)) return false
      return !machines.some(
        (other) =>
          other !== machine &&
          other.identity.site !== site &&
          other.disk.damage() === undefined &&
          other.disk.has('members', site),
      )
    })
  }

  /** All other sites retain all their data, so some site has whatever `one` loses. */
  function areWhole(one: Machine): boolean {
    return machines.every((other) => {
      const tables = other.process?.loop.tables
      if (other === one || !other.federation) return true
      if (!tables || other.restored !== 'no') return false
      const head = tables.get('ledgerHead')?.get('head') as CoreTables['ledgerHead'] | undefined
      const directions = (tables.get('ledgerDirections') ?? new Map()) as Map<string, Direction>
      return (
        other.restores === 0 ||
        machines.every(
          ({ identity, federation }) =>
            identity.site === other.identity.site ||
            !federation ||
            directions.get(`${other.identity.site}>${identity.site}`)?.e === head?.epoch,
        )
      )
    })
  }

  /** Every peer has since reported how many statements it has. */
  function isHeard({ process }: Machine): boolean {
    const heard = process?.loop.tables.get('heardPeers')?.size ?? 0
    return heard === machines.filter(({ federation }) => federation).length - 1
  }
}

/**
 * A copy from before the first statement to a peer is indistinguishable from a newly joined site.
 */
function isNew(copy: DiskCopy): boolean {
  return [...(copy.get('ledgerDirections')?.keys() ?? [])].every((key) => key.endsWith('>*'))
}

/** Work in progress would be repeated before any peer has responded. */
function isBusy(copy: DiskCopy): boolean {
  const size = (table: string): number => copy.get(table)?.size ?? 0
  return (
    size('hostTranches') + size('homeTranches') + size('openBids') > 0 ||
    [...(copy.get('jobs')?.values() ?? [])].some((text) => {
      const job = unpack(text) as CoreTables['jobs']
      return job.state.kind !== 'ended'
    })
  )
}
