// Checks that PROTOCOL, LEDGER and the directory READMEs state each rule that the code cites, once
// and with its limits.

import { limits } from '../../protocol/base/limits.ts'
import { tariffsOnDemandMax, tariffsStoredMax } from '../../protocol/machine/host/prices.ts'
import { commandsOpenMax } from '../../protocol/machine/model/control-records.ts'
import { proposalsMax } from '../../protocol/rules/ledger/accounts.ts'
import { contractLifeMs, openClaimsMax } from '../../protocol/rules/ledger/holds.ts'
import { requirementBytesMax } from '../../protocol/rules/jobs/requirements.ts'
import { outputPatternBytesMax, outputPatternsMax } from '../../protocol/rules/jobs/output-patterns.ts'
import { manifestBytesMax } from '../../protocol/rules/jobs/manifest.ts'
import { assert, suite } from '../harness.ts'
import { filesBelow, read, same, sourcesBelow } from './pages.ts'

const pages = [
  'docs/internals/protocol.md', 'docs/internals/ledger.md', 'node/host/equivalence.md',
  ...filesBelow('protocol', 'README.md'),
  ...filesBelow('node', 'README.md'), ...filesBelow('cli', 'README.md'),
]

const t = suite('protocol specification')

t('every rule id in the code is documented, and every documented one is used', () => {
  const used = new Set<string>()
  for (const folder of ['protocol', 'node', 'cli', 'test']) {
    for (const path of sourcesBelow(folder)) {
      const source = read(path)
      const range = /\[[A-Z]+-\d+\.\./.exec(source)
      assert.ok(range === null, `${path}: each rule by its own number, not ${range?.[0]}`)
      for (const [, id = ''] of source.matchAll(/\[([A-Z]+-\d+)\]/g)) used.add(id)
    }
  }
  const stated = [...pages.map(read).join('\n').matchAll(/\*\*\[([A-Z]+-\d+)\]\*\*/g)]
    .map(([, id = '']) => id)
  assert.equal(stated.length, new Set(stated).size, 'each rule is stated once')
  // Laws apply to the whole system, so no single place in the code enforces them.
  for (const id of stated) if (id.startsWith('LAW-')) used.add(id)
  same(stated, used, 'stated rules and used ones')
})

/** The limits that each rule states, if the code defines them in one place. */
const bounds: Readonly<Record<string, readonly number[]>> = {
  'LINK-1': [limits.linkedToAll],
  'PEER-5': [limits.sitesMax],
  'DIRECTORY-4': [limits.sitesPerPage],
  'JOB-4': [limits.tasksPerJob],
  'BID-7': [limits.bidsOpenPerHost, limits.bidsOpenPerHome],
  'ANNOUNCE-15': [limits.unfitSitesNamed],
  'ANNOUNCE-19': [limits.sitesPerRound],
  'PRICE-3': [tariffsOnDemandMax.home, tariffsOnDemandMax.all, tariffsStoredMax],
  'BID-14': [limits.hostJobCharactersPerHome / 2 ** 20, limits.contractsOpenPerHost],
  'CONTRACT-2': [limits.tasksPerTranche, limits.hostJobCharactersPerHome / 2 ** 19],
  'CONTRACT-7': [limits.tasksPerPlace],
  'CONTROL-2': [commandsOpenMax],
  'STAGE-1': [manifestBytesMax / 2 ** 20],
  'STAGE-2': [limits.filesPerManifest],
  'STAGE-3': [limits.pathBytes],
  'STAGE-6': [limits.chunkBytes / 2 ** 20],
  'STAGE-8': [outputPatternsMax, outputPatternBytesMax],
  'REQ-1': [requirementBytesMax],
  'DELIVER-4': [limits.outboxStatementsPerPeer],
  'LEDGER-1': [limits.statementBytes / 1024],
  'LEDGER-6': [proposalsMax, contractLifeMs / 86_400_000],
  'LEDGER-7': [openClaimsMax],
}

t("the numeric limits stated in the specification's rules match the code", () => {
  const rules = pages.map(read).join('\n').split(/(?=\*\*\[[A-Z]+-\d+\]\*\*)/)
  for (const [id, numbers] of Object.entries(bounds)) {
    const text = rules.find((rule) => rule.startsWith(`**[${id}]**`)) ?? ''
    const stated = (text.match(/\d[\d,]*/g) ?? []).map((one) => Number(one.replaceAll(',', '')))
    for (const number of numbers) assert.ok(stated.includes(number), `${id}: ${number}`)
  }
})
