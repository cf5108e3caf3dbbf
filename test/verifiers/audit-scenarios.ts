// Sets of exports, with the verdict that every verifier must reach. A verdict lists the exit code,
// and then either the findings (`a I3`, or `a,b? I3` for a conflict), or the time up to which each
// pair is complete (`a+b 20`) and the voters of each decision.

import { toHex } from '../../protocol/base/crypto.ts'
import type { Hash } from '../../protocol/base/ids.ts'
import { root } from '../../protocol/base/merkle.ts'
import { logOrigin } from '../../protocol/rules/ledger/statement.ts'
import { openHead } from '../../protocol/rules/ledger/tables.ts'
import type { Files } from '../protocol/rules/ledger/exports.ts'
import {
  federation,
  hashOf,
  hear,
  must,
  offerInput,
  say,
  start,
  tell,
  view,
  type TestSite,
} from '../protocol/rules/ledger/sites.ts'
import {
  admitD,
  close,
  copyOf,
  decide,
  edited,
  falsify,
  limit,
  publish,
  restore,
  rotate,
  send,
  snapshot,
  tariff,
  withKey,
  without,
  type World,
} from './audit-world.ts'

/** `departed` defaults to c, which most scenarios do not export. */
export type Audit = readonly [
  exports: readonly Files[],
  until?: number,
  departed?: readonly string[],
]
type Scenario = (world: World) => Promise<Record<string, readonly [verdict: string, ...Audit]>>

const dayMs = 86_400_000

export const scenarios: Record<string, Scenario> = {
  async '[AUDIT-1] [AUDIT-4] [AUDIT-8] honest exports from different times'({ a, b, out }) {
    send(a, b, 10)
    const [early, undated] = [await out(a, 20), await out(a)]
    send(a, a, 30)
    send(a, b, 30)
    tell(a, b, tariff(30))
    say(b, limit(a, 40))
    say(a, limit(b, 45))
    const [late, other] = [await out(a, 50), await out(b, 60)]
    return {
      dated: ['0; a+b 20', [early, other], 20],
      undated: ['0; a+b 10', [undated, other]],
      outdated: ['4; a+b 20', [early, other], 21],
      departed: ['0; a+b 20', [early, other], 60, ['a', 'c']],
      'all departed': ['4; a+b 20', [early, other], 60, ['a', 'b', 'c']],
      'all departed, and one absent': ['4; a+b 20', [early, other], 20, ['a', 'b', 'c']],
      'absent member': ['4; a+b 20', [early, other], 20, []],
      crossing: ['0; a+b 39', [late, other, early], 40],
      'in transit': ['4; a+b 39', [late, other], 41],
      'in transit from a departed site': ['0; a+b 39', [late, other], 50, ['b', 'c']],
    }
  },

  async '[AUDIT-2] the end of an export'({ a, b, c, deal, out }) {
    const [first, branch] = [await out(a, 5), copyOf(a)]
    say(a, limit(c, 900))
    say(branch, limit(c, 8))
    const second = await out(a, 9)
    send(a, b, 10)
    say(a, limit(c, 11))
    send(b, a, 30 * dayMs)
    tell(a, b, { ...offerInput(b, deal.tariff), at: start + dayMs })
    const mixed = (files: Files, from: Files): Files =>
      new Map(files).set('exported', from.get('exported')!)
    return {
      'time of a longer log': ['1; a I1', [mixed(first, second)]],
      'time of another tree': ['1; a I9', [mixed(second, await out(branch, 9))]],
      'time of another site': ['1; a I1', [mixed(second, await out(b, 9))]],
      'last clock reading': ['0; a+b 10', [mixed(await out(a), first), await out(b)]],
    }
  },

  async '[AUDIT-3] truncated exports and omitted statements'({ a, b, c, out }) {
    const cut = copyOf(a)
    send(a, b, 10)
    tell(a, c, tariff(10))
    const [ofB, ofC, truncated] = [await out(b, 30), await out(c, 30), await out(cut, 11)]
    const omitting = copyOf(cut)
    say(omitting, limit(c, 900_010))
    const tolerated = await out(omitting)
    say(omitting, limit(c, 900_011))
    return {
      truncated: ['1; a I3', [truncated, ofB]],
      public: ['1; a I3', [truncated, ofC]],
      'beside its complete export': ['1; a I3', [truncated, await out(a, 30)]],
      'dated early': ['4; a+b 9', [await out(cut, 10), ofB], 20],
      unconfirmed: ['4; a+b 9', [await out(cut, 30, ['*']), ofB], 20],
      'unconfirmed, after the period': ['0; a+b 9', [await out(cut, 30, []), ofB], 10],
      'public and unconfirmed': ['4', [await out(cut, 30, ['*']), ofC], 20, ['b']],
      'undated, within a clock step': ['4; a+b 9', [tolerated, ofB], 20],
      'omitted and undated': ['1; a I3', [await out(omitting), ofB]],
    }
  },

  async '[AUDIT-1] rewritten statements and histories'({ a, b, c, out }) {
    const [pair, open] = [copyOf(a), copyOf(a)]
    send(a, b, 10)
    send(a, b, 30)
    tell(a, c, tariff(10))
    say(pair, limit(b, 11))
    const ofB = await out(b, 40)
    tell(open, b, tariff(11))
    return {
      'to one site': ['1; a I2', [await out(pair, 20), ofB]],
      public: ['1; a I2', [await out(open, 20), await out(c, 20)]],
      'public, without its author': ['1; a I2', [await out(b, 40), await out(c, 20)]],
      'two federations': ['1; b,x? I9', [ofB, await out(federation('x')[0]!)]],
    }
  },

  async 'known heads'({ a, b, c, out }) {
    const [reordered, short] = [copyOf(a), await out(a, 5)]
    for (const to of [b, c]) say(a, limit(to, 10))
    for (const to of [c, b]) say(reordered, limit(to, 10))
    const { federation: fed, frontier } = openHead(view(a))
    const heads = [
      {
        origin: logOrigin(a.name, fed, 1),
        size: frontier.size,
        root: toHex(root(frontier)) as Hash,
      },
    ]
    tell(c, b, { kind: 'heads', to: '*', at: start + 10, heads })
    const [ofA, ofB, forked] = [await out(a, 20), await out(b, 20), await out(reordered, 20)]
    return {
      matching: ['0; a+b 9', [ofA, ofB]],
      'beyond the export': ['0; a+b 5', [short, ofB]],
      listed: ['1; a,c? I9', [forked, await out(c, 20)]],
      relayed: ['0; a+b 9', [forked, ofB]],
      signed: ['1; a I9', [forked, ofA, ofB]],
    }
  },

  async '[AUDIT-3] [AUDIT-8] a restored site'({ a, b, out }) {
    const backup = copyOf(a)
    const received = send(b, a, 10)
    tell(a, b, tariff(12))
    say(a, limit(b, 15))
    const [before, early] = [await out(a, 20), await out(b, 50)]
    const restored = restore(backup, 30)
    const recovering = await out(restored, 40)
    for (const note of [received, close(b, restored, 50)]) must(hear(restored, b, note))
    const cut = copyOf(restored)
    send(restored, b, 60)
    const prune = snapshot(restored, 65)
    const [after, late] = [await out(restored, 70), await out(b, 80)]
    return {
      'old epoch': ['0; a+b 14', [before, late]],
      recovering: ['4; a+b 0', [recovering, early], 5],
      'recovering from a departed site': ['0; a+b 0', [recovering, early], 5, ['b', 'c']],
      'closed, before the loss': ['0; a+b 9', [recovering, late], 10],
      'closed, after the loss': ['4; a+b 9', [recovering, late], 11],
      lost: ['4', [before, recovering], 20, ['b', 'c']],
      recovered: ['0; a+b 70', [before, recovering, after, late], 70],
      'partner before the close': ['0; a+b 49', [after, early], 50],
      pruned: ['0', [prune(after), early]],
      'pruned, then complete': ['0; a+b 49', [prune(after), after, early], 40],
      'complete, then pruned': ['0; a+b 49', [after, prune(after), early], 40],
      'pruned and newer': ['0; a+b 49', [after, prune(await out(restored, 71)), early], 40],
      'old epoch, in a period': ['4; a+b 14', [before, late], 16],
      'old epoch, departed': ['0; a+b 14', [before, late], 80, ['a', 'c']],
      'pruned, with the old epoch': ['0; a+b 70', [prune(after), after, before, late], 70],
      truncated: ['1; a I3', [await out(cut, 70), late]],
    }
  },

  async '[AUDIT-4] [AUDIT-8] a restored site gains a partner after its export'({ a, b, c, out }) {
    const restored = restore(a, 30)
    must(hear(restored, b, close(b, restored, 40)))
    const both = [await out(restored, 100), await out(b, 100)]
    close(c, restored, 200)
    say(c, limit(a, 200))
    const closed = await out(c, 300)
    const prune = snapshot(c, 310)
    const mirror = await out(c, 320)
    return {
      closed: ['0; a+b 100; a+c 100', [...both, closed], 100, []],
      'closed and pruned': ['4; a+b 100', [...both, mirror, prune(await out(c, 330))], 100, []],
    }
  },

  async '[AUDIT-1] a new epoch does not hide a fork'({ a, out }) {
    const [fork, short] = [copyOf(a), await out(a, 5)]
    say(a, limit(a, 10))
    say(fork, limit(a, 11))
    const [one, other] = [await out(a, 20), await out(fork, 20)]
    const restored = await out(restore(a, 30), 40)
    return {
      'no fork': ['0', [short, one, restored]],
      'both branches': ['1; a I2; a I9', [one, other, restored]],
      'in its sequence to itself': ['1; a I2', [other, restored]],
    }
  },

  async '[AUDIT-8] a new epoch does not hide own statements'({ a, b, c, out }) {
    const [backup, local] = [copyOf(a), copyOf(a)]
    say(a, limit(b, 10))
    say(local, limit(a, 10))
    const restored = restore(backup, 30)
    const both = [await out(a, 20), await out(restored, 40)]
    const open = await out(b, 45)
    close(b, restored, 50)
    const gone = [b.name, c.name]
    return {
      dropped: ['4', both, 11, gone],
      'dropped after the period': ['0', both, 10, gone],
      'not closed by the peer': ['4; a+b 0', [...both, open], 11, gone],
      'closed by the peer': ['0; a+b 40', [...both, await out(b, 60)], 11, gone],
      'to itself': ['0', [await out(local, 20), both[1]!], 11, gone],
    }
  },

  async '[AUDIT-3] [AUDIT-8] an export of a superseded epoch'({ a, b, c, out }) {
    const [old, ofA] = [await out(c, 50), await out(a, 50)]
    const restored = restore(c, 10)
    publish(restored.genesis, b)
    tell(restored, b, tariff(20))
    const all = [old, ofA, await out(b, 50)]
    return {
      'genesis in the period': ['0; a+b 50', all, 20, []],
      'tariff in the period': ['4; a+b 50', all, 21, []],
      'all departed': ['0; a+b 50', all, 20, ['a', 'b', 'c']],
    }
  },

  async '[AUDIT-3] earlier exports are compared only with newest ones'({ a, b, out }) {
    const [truncated, backups] = [await out(a, 20), [copyOf(a), copyOf(b)]]
    tell(a, b, tariff(10))
    const all = [truncated, await out(b, 20)]
    for (const backup of backups) all.push(await out(restore(backup, 30), 40))
    return {
      'one is newest': ['1; a I3', all.slice(0, 3)],
      'neither is newest': ['0; a+b 0', all],
    }
  },

  async '[AUDIT-6] a snapshot does not hide a public fork'({ a, b, out }) {
    tell(copyOf(a), b, tariff(10))
    const { sid } = say(a, tariff(11))
    const publics = a.tables.get('ledgerPublics')!
    for (const [key, record] of publics) {
      if ((record as { sid: string }).sid === sid) publics.delete(key)
    }
    const prune = snapshot(a, 20)
    return {
      dropped: ['1; a I10', [prune(await out(a, 30)), await out(b, 30)]],
      'in an earlier epoch': ['0; a+b 0', [prune(await out(restore(a, 40), 50)), await out(b, 30)]],
    }
  },

  async '[AUDIT-4] [AUDIT-8] an earlier export dates a pruned statement'({ a, b, out }) {
    say(a, limit(b, 10))
    const unproving = await out(a, 15)
    const prune = snapshot(a, 20)
    const [mirror, pruned, other] = [await out(a, 25), prune(await out(a, 40)), await out(b, 50)]
    return {
      'after the period': ['0; a+b 9', [mirror, pruned, other], 10],
      'in the period': ['4; a+b 9', [mirror, pruned, other], 11],
      'not proven': ['0', [unproving, pruned, other]],
    }
  },

  async '[AUDIT-1] statements that were lost in a closed epoch'({ a, b, out }) {
    const backup = copyOf(b)
    send(a, b, 10)
    const restored = restore(a, 20)
    must(hear(restored, b, close(b, restored, 30)))
    const partner = restore(backup, 50)
    close(partner, restored, 60)
    return { lost: ['4; a+b 9', [await out(restored, 40), await out(partner, 70)], 20] }
  },

  async '[AUDIT-2] [AUDIT-3] the date of a key statement proves nothing'({ a, b, out }) {
    send(a, b, 5)
    const before = await out(a, 20)
    const [rotated, note] = rotate(a, b, 10)
    publish(note, b)
    const [undated, other] = [await out(a), await out(b, 30)]
    tell(rotated, b, tariff(15))
    return {
      'as a clock reading': ['0; a+b 5', [undated, other]],
      missing: ['0; a+b 20', [before, other], 20],
      'missing with its successor': ['1; a I3', [before, await out(b, 30)]],
    }
  },

  async '[AUDIT-6] a pruned log'({ a, b, out }) {
    send(b, a, 5)
    const [early, cut] = [await out(b, 8), copyOf(b)]
    const [rotated, note] = rotate(b, a, 9)
    publish(note, a)
    send(rotated, a, 10)
    const prune = snapshot(a, 20)
    const mirror = await out(a, 25)
    send(rotated, a, 30)
    const [pruned, late] = [prune(await out(a, 40)), await out(b, 50)]
    return {
      'later partner': ['0; a+b 40', [pruned, late]],
      'earlier partner': ['4', [pruned, early], 3],
      'departed, with an earlier partner': ['0', [pruned, early], 3, ['a', 'c']],
      proven: ['0; a+b 40', [pruned, late, mirror], 40],
      'proven, with an earlier partner': ['0; a+b 8', [pruned, early, mirror], 8],
      'truncated partner': ['1; a,b? I3', [pruned, await out(cut, 50)]],
      'truncated partner, with the entry': ['1; b I3', [pruned, await out(cut, 50), mirror]],
      'changed book': [
        '1; a I1',
        [edited(pruned, 'snapshot/258', (text) => text.replace('"10010"', '"1"'))],
      ],
      'before its complete log': ['0; a+b 45', [pruned, await out(a, 45), late], 45],
      'no book': ['1; a I1', [without(pruned, 'snapshot/258')]],
    }
  },

  async '[AUDIT-3] [AUDIT-8] pruned public statements have no date'({ a, b, out }) {
    const [truncated, stale] = [await out(b, 50), await out(b, 50, [])]
    tell(b, a, tariff(10))
    const [pruneA, pruneB] = [snapshot(a, 20), snapshot(b, 20)]
    const pruned = pruneA(await out(a, 50))
    return {
      truncated: ['0; a+b 50', [pruned, truncated]],
      'unconfirmed, beside the complete log': ['4; a+b 50', [pruned, await out(a, 30), stale], 40],
      'both pruned': ['4; a+b 50', [pruned, pruneB(await out(b, 50))], 50],
    }
  },

  async '[AUDIT-5] a false snapshot does not incriminate another site'({ a, b, out }) {
    snapshot(a, 1)
    const [honest, fake] = [await out(b, 50), withKey(copyOf(b), 'fake')]
    const lie = async (change: (liar: TestSite) => void, then?: (liar: TestSite) => void) => {
      const liar = copyOf(a)
      change(liar)
      const prune = snapshot(liar, 2)
      then?.(liar)
      const whole = await out(liar, 50)
      return [prune(whole), whole] as const
    }
    const [sid] = await lie((liar) =>
      falsify(liar, 'ledgerDirections', 'b>a', { sid: hashOf('x') }),
    )
    const [number, whole] = await lie((liar) => falsify(liar, 'ledgerDirections', 'b>a', { n: 9 }))
    const replaceKey = (site: TestSite): void =>
      falsify(site, 'ledgerMembers', 'b', { keys: fake.keys })
    replaceKey(fake)
    const [key] = await lie(replaceKey, (liar) => send(fake, liar, 10))
    return {
      statement: ['1; a,b? I2', [sid, honest]],
      position: ['1; a,b? I3', [number, honest]],
      key: ['1; a,b? I3', [key, honest]],
      'with the complete log': ['1; a I10', [number, whole, honest]],
    }
  },

  async '[AUDIT-5] a fake identity does not incriminate the real site'({ a, b, c, out }) {
    const [real, fake] = [admitD(a, b), admitD(a, c)]
    send(fake, c, 10)
    const [ofC, ofD] = [await out(c, 20), await out(real, 20)]
    return {
      'against the real site': ['1; c,d? I2', [ofC, ofD]],
      'against its sponsor': ['1; b,c,d? I2', [ofC, await out(b, 20)]],
      'with its own export': ['1; d? I9', [ofD, await out(fake, 20)]],
    }
  },

  async '[AUDIT-5] replaced keys'({ a, b, c, out }) {
    const [thief, backup] = [copyOf(b), copyOf(b)]
    const [rotated, note] = rotate(b, a, 5)
    send(thief, a, 10)
    publish(restore(backup, 30).genesis, c)
    publish(note, c)
    tell(rotated, c, tariff(6))
    return {
      revoked: ['1; a,b? I3', [await out(a, 20), await out(b, 20)]],
      'announced after the next epoch': ['0', [await out(c, 40), await out(b, 20)]],
    }
  },

  async '[GOVERN-10] [GOVERN-11] [GOVERN-12] decisions and votes'(world) {
    const { a, b, out } = world
    const [unrecorded, forgetful, outsider] = [copyOf(a), copyOf(a), copyOf(a)]
    decide(world)
    decide({ ...world, a: unrecorded }, { recorded: false })
    decide({ ...world, a: outsider }, { consenting: [a, b] })
    say(forgetful, tariff(5))
    const [files, old] = [await out(a), await out(unrecorded)]
    const change = (from: RegExp, to: string, base = files): Files[] => [
      edited(base, 'decisions', (text) => text.replace(from, to)),
    ]
    const deleted = (base: Files): Files[] => [without(base, 'decisions', 'decided')]
    const totals = (base: Files, from: Files): Files[] => [
      new Map(base).set('decided', from.get('decided')!),
    ]
    const alone = [0, ['b', 'c']] as [number, string[]]
    return {
      intact: ['0; votes a; votes b,c', [files], ...alone],
      'consent of a site that does not govern': ['0; votes a; votes b', [await out(outsider)]],
      'consent removed': ['1; a I14', change(/,"gridnode\/v1\/consent.*?=\\n"/, '')],
      'consent of another site': ['1; a I14', change(/(consent[^}]*site\\":\\")b/, '$1a')],
      'consent repeated': [
        '1; a I14',
        change(/(,"gridnode\/v1\/consent[^=]*=\\n"),"[^=]*=\\n"/, '$1$1'),
      ],
      'all consents removed': [
        '4; votes none',
        change(/,"gridnode\/v1\/consent.*?=\\n"/g, ''),
        ...alone,
      ],
      'last decision removed': ['1; a I14', change(/.*\n$/, '', old)],
      'both files deleted': ['1; a I14', deleted(files)],
      'both deleted from a dated export': ['1; a I14', deleted(await out(unrecorded, 9))],
      'both deleted from an old export': ['4', deleted(old), ...alone],
      'totals of a shorter log': ['4; votes a; votes b,c', totals(files, old), ...alone],
      'totals of a longer log': ['0; votes a; votes b,c', totals(old, files), ...alone],
      'totals of another site': ['1; a I14', totals(files, await out(b))],
      'dropped since an earlier export': ['1; a I14', [old, await out(forgetful)]],
    }
  },
}
