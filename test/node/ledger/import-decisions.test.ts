// Tests that an export carries the decisions on which its grants depend.

import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { readExport } from '../../../node/ledger/read-export.ts'
import { exportLedger } from '../../../node/store/ledger-export.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import { draft } from '../../../protocol/base/tables.ts'
import { isRetired } from '../../../protocol/machine/ledger/credit-limits.ts'
import type { CoreTables } from '../../../protocol/machine/model/tables.ts'
import { adoptMotion } from '../../../protocol/rules/ledger/decisions.ts'
import { motionId, sealVote, type Motion } from '../../../protocol/rules/ledger/motion.ts'
import { councilOf, openHead } from '../../../protocol/rules/ledger/tables.ts'
import { assert, suite } from '../../harness.ts'
import { readingStore } from '../../protocol/rules/ledger/exports.ts'
import {
  credits,
  federation,
  say,
  start,
  step,
  view,
  type TestSite,
} from '../../protocol/rules/ledger/sites.ts'

const t = suite('decisions in an export')

t('a site recovers its policy, grants and expulsions from its export', async (ctx) => {
  const [a, b] = federation('a.example', 'b.example') as [TestSite, TestSite]
  const motion: Motion = {
    fed: openHead(view(b)).federation,
    term: 1,
    after: '',
    version: 1,
    governors: [{ site: b.name, key: b.keys.statement }],
    threshold: 1,
    witnesses: [],
    quorum: 0,
    authorities: [b.name],
    former: [],
    expelled: [{ site: a.name, kept: [b.name] }],
  }
  const id = motionId(motion)
  const vote = sealVote({ motion: id, site: b.name, round: 0, step: 'commit' }, b.signer.statement)
  step(b, (ledger) => ok(adoptMotion(ledger, motion, [vote])))
  const grant = { grantee: b.name, name: 'sky', amount: credits(5), starts: 0, until: start }
  const { sid } = say(b, { kind: 'grant', to: '*', at: start, ...grant })
  const directory = join(ctx.tmp(), 'export')
  await exportLedger(readingStore(b), b.log, directory)

  const restored = draft<CoreTables>(new Map())
  readExport(restored, b.name, directory)
  assert.equal(councilOf(restored)?.id, id)
  assert.ok(restored.get('ledgerGrants', sid) && isRetired(restored, a.name))
  rmSync(join(directory, 'decisions'))
  assert.throws(() => readExport(draft(new Map()), b.name, directory), /not authorized/)
  rmSync(join(directory, 'tile/entries'), { recursive: true })
  writeFileSync(join(directory, 'pruned'), '256\n')
  assert.throws(() => readExport(draft(new Map()), b.name, directory), /one of the mirrors/)
})
