// Runs a few cases of the differential test with real commands and daemons, at a host with Slurm.

import { follow } from '../e2e/batch-place.ts'
import { openFederation } from '../e2e/federation.ts'
import { program } from '../e2e/site.ts'
import { assert, suite } from '../harness.ts'
import { slurmMissing, startSlurmCluster } from '../real/slurm-cluster.ts'
import { commandWith, seed } from '../seed.ts'
import { openShell } from './direct.ts'
import { circumstancesOf, failureText } from './failure-text.ts'
import { generateCase, seedsWhere } from './generate.ts'
import { checkCase } from './rule.ts'
import type { Site } from './site.ts'

const t = suite('the differential test with daemons')
/** Cleaners, interruptions and low limits need a site inside the test's process. */
const selections = ['single', 'array, shared', 'chain', 'single, edit', 'single, name']
let site: Site

t.before(async (ctx) => {
  const missing = slurmMissing({})
  if (missing.length > 0) ctx.skip(`needs ${missing.join(', ')}: apt install slurm-wlm munge`)
  const cluster = await startSlurmCluster(ctx.tmp(), {})
  ctx.after(() => cluster.stop())
  const set = {
    'scheduler.conf': JSON.stringify(cluster.confPath),
    'scheduler.bubblewrap': 'true',
    'tariff.core_hour': '"1 cr"',
  }
  const federation = await openFederation(ctx, {
    sites: [
      // Without a sandbox, the home cannot run batch jobs.
      { name: 'home.example' },
      { name: 'host.example', scheduler: 'slurm', set },
    ],
  })
  site = {
    directory: federation.site('home.example').directory,
    async command(args, { cwd, env }) {
      const place = { directory: cwd, env: env as Record<string, string> }
      const { code, out, err } = await follow(place, [program, ...args])
      return { code, text: out + err }
    },
  }
})

for (const selection of selections) {
  t(`a case keeps the rule: ${selection}`, async (ctx) => {
    const first = seedsWhere(seed, (one) => circumstancesOf(one) === selection).next().value
    const one = generateCase(first)
    await using shell = openShell()
    const verdict = await checkCase({ siteFor: async () => site, shell, directory: ctx.tmp() }, one)
    assert.equal(
      verdict.violations,
      [],
      failureText({ seed: first, one, verdict }, commandWith(seed)),
    )
  })
}
