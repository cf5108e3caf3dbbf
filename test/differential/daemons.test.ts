// Runs a few cases of the differential test with real commands and daemons, at a host with Slurm.
// tier: gate

import { follow } from '../e2e/batch-place.ts'
import { openFederation } from '../e2e/federation.ts'
import { program } from '../e2e/site.ts'
import { assert, suite } from '../harness.ts'
import { slurmMissing, startSlurmCluster } from '../real/slurm-cluster.ts'
import { commandWith, seed } from '../seed.ts'
import { operationsOf, type Case } from './case.ts'
import { openShell } from './direct.ts'
import { failureText } from './failure-text.ts'
import { generateCase } from './generate.ts'
import { checkCase } from './rule.ts'
import type { Site } from './through-gridnode.ts'

const t = suite('the differential test with daemons')
const selections: Readonly<Record<string, (one: Case) => boolean>> = {
  'a single job': ({ jobs }) => jobs.length === 1 && jobs[0]!.tasks === 1,
  'an array': ({ jobs }) => jobs.length === 1 && jobs[0]!.tasks > 1,
  'a chain': ({ jobs }) => jobs.length > 1,
  'a local edit': ({ jobs, edits }) => jobs.length === 1 && edits.length > 0,
  'a name that cannot return': (one) => one.jobs.length === 1 && meets(one, 'name'),
}
let site: Site

t.before(async (ctx) => {
  const missing = slurmMissing({})
  if (missing.length > 0) ctx.skip(`needs ${missing.join(', ')}: apt install slurm-wlm munge`)
  const cluster = await startSlurmCluster(ctx.tmp(), {})
  ctx.after(() => cluster.stop())
  const set = { 'scheduler.conf': JSON.stringify(cluster.confPath), 'tariff.core_hour': '"1 cr"' }
  const federation = await openFederation(ctx, {
    sites: [
      { name: 'home.example', scheduler: 'none' },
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

for (const [name, isSelected] of Object.entries(selections)) {
  t(`${name} keeps the rule`, async (ctx) => {
    const found = firstCase(isSelected)
    await using shell = openShell()
    const verdict = await checkCase({ site, shell, directory: ctx.tmp() }, found.one)
    assert.equal(verdict.violations, [], failureText({ ...found, verdict }, commandWith(seed)))
  })
}

/** Cleaners, interruptions and low limits need a site inside the test's process. */
function firstCase(isSelected: (one: Case) => boolean): { seed: number; one: Case } {
  for (let at = seed; ; at++) {
    const one = { ...generateCase(at), cleaner: undefined, interruptions: [] }
    if (isSelected(one) && !meets(one, 'limit')) return { seed: at, one }
  }
}

function meets(one: Case, wanted: string): boolean {
  return operationsOf(one).some(({ obstacle }) => obstacle === wanted)
}
