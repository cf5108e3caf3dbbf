// Tests that an export carries the decisions on which its grants depend, and that the audit notices
// missing ones.

import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { readExport } from '../../../node/ledger/read-export.ts'
import { exportLedger } from '../../../node/store/ledger-export.ts'
import { decisionText } from '../../../protocol/accounting/verify/governance.ts'
import { verifyLogs } from '../../../protocol/accounting/verify/verify.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import { draft } from '../../../protocol/base/tables.ts'
import { isRetired } from '../../../protocol/machine/ledger/credit-limits.ts'
import type { CoreTables } from '../../../protocol/machine/model/tables.ts'
import { sealDecisionsHead } from '../../../protocol/rules/ledger/decisions-head.ts'
import {
  adoptMotion,
  decisionsOf,
  readDecisions,
  replayConsents,
  replayDecisions,
} from '../../../protocol/rules/ledger/decisions.ts'
import {
  motionId,
  sealConsent,
  sealVote,
  type Motion,
} from '../../../protocol/rules/ledger/motion.ts'
import { councilOf, openHead } from '../../../protocol/rules/ledger/tables.ts'
import { assert, suite } from '../../harness.ts'
import {
  exportOf,
  memoryFiles,
  readingStore,
  type Files,
} from '../../protocol/rules/ledger/exports.ts'
import {
  credits,
  federation,
  must,
  say,
  start,
  step,
  view,
  type TestSite,
} from '../../protocol/rules/ledger/sites.ts'
import { decisionCases } from '../../vectors/ledger/decision-cases.ts'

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
  const consent = sealConsent({ motion: id, site: b.name }, b.signer.statement)
  step(b, (ledger) => ok(adoptMotion(ledger, motion, [vote], [consent])))
  const grant = { grantee: b.name, name: 'sky', amount: credits(5), starts: 0, until: start }
  const { sid } = say(b, { kind: 'grant', to: '*', at: start, ...grant })
  const directory = join(ctx.tmp(), 'export')
  await exportLedger(readingStore(b), b.log, directory)

  const restored = draft<CoreTables>(new Map())
  readExport(restored, b.name, directory)
  assert.equal([councilOf(restored)?.id, councilOf(restored)?.consents], [id, [consent]])
  assert.ok(restored.get('ledgerGrants', sid) && isRetired(restored, a.name))
  rmSync(join(directory, 'decisions'))
  assert.throws(() => readExport(draft(new Map()), b.name, directory), /not authorized/)
  rmSync(join(directory, 'tile/entries'), { recursive: true })
  writeFileSync(join(directory, 'pruned'), '256\n')
  assert.throws(() => readExport(draft(new Map()), b.name, directory), /one of the mirrors/)
})

t('[GOVERN-11] the audit notices removed decisions and votes', async (ctx) => {
  const { site, accepted } = decisionCases()
  const [chain, other] = accepted.map(([, , text]) => text) as [string, string]
  const earlier = await exportOf(site, ctx.tmp())
  const ballots = must(readDecisions(chain))
  const { motion } = ballots[0]!
  const { note } = sealConsent({ motion: motionId(motion), site: site.name }, site.signer.statement)
  step(site, (ledger) => ok(replayDecisions(ledger, ballots)))
  step(site, (ledger) => ok(replayConsents(ledger, [{ motion, votes: [note] }])))
  say(site, { kind: 'credit', to: motion.governors[0]!.site, at: start, limit: credits(7) })
  const whole = await exportOf(site, ctx.tmp())
  const textOf = (files: Files, path: string) => Buffer.from(files.get(path)!).toString()
  const audit = async (changes: Record<string, string | undefined>): Promise<string> => {
    const files = new Map(whole)
    for (const [path, text] of Object.entries(changes)) {
      if (text === undefined) files.delete(path)
      else files.set(path, Buffer.from(text))
    }
    const { verdict, findings, decisions, notes } = await verifyLogs([memoryFiles('a', files)])
    return [
      verdict,
      ...findings.map(({ detail }) => detail),
      ...decisions.map(decisionText),
      ...notes,
    ].join(' ')
  }
  const [decisions, decided] = [textOf(whole, 'decisions'), textOf(whole, 'decided')]
  const twice = decisionsOf(view(site)).map(({ consents = [], ...one }) => ({
    ...one,
    consents: [...consents, ...consents],
  }))
  const log = { name: textOf(whole, 'checkpoint').split('\n')[0]!, key: site.log }
  for (const [changes, expected] of [
    [{}, /^holds(?!.*missing).*voted for by a.example: .*votes were not recorded/],
    [{ decisions: undefined }, /^broken .*adopted 3, but the export has 0/],
    [{ decisions: decisions.replace(/.*\n$/, '') }, /^broken .*adopted 3, but the export has 2/],
    [{ decisions: decisions.slice(0, -9) }, /^broken invalid decisions/],
    [{ decisions: chain }, /^holds .*may be missing/],
    [{ decided: sealDecisionsHead(twice, 99, log) }, /^broken .*lack 1 vote/],
    [{ decisions: other }, /^broken .*not those/],
    [{ decided: decided.replace('"count":3', '"count":0') }, /^broken .*not signed/],
    [{ decisions: undefined, decided: undefined }, /^holds .*may be missing for a.example/],
    [{ decisions: undefined, decided: textOf(earlier, 'decided') }, /^holds .*may be missing/],
  ] as const) {
    assert.match(await audit(changes), expected)
  }
})
