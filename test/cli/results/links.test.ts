// Tests that a link among the results gives its host no access to other files of the user.

import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import type { Context } from '../../../cli/base/command.ts'
import { mergeResults } from '../../../cli/results/merge-results.ts'
import type { JobRecord } from '../../../cli/results/records.ts'
import { openPathRules } from '../../../cli/submit/share/path-rules.ts'
import { partPrefix } from '../../../cli/submit/share/select-files.ts'
import { rootsDirectory } from '../../../protocol/rules/jobs/roots.ts'
import { assert, suite } from '../../harness.ts'
import { openRig, put } from '../compat/batch/submit-rig.ts'
import { sh } from './merge-rig.ts'

const t = suite('links among results')

t('a new link cannot lead to a directory that was sent in part', async (ctx) => {
  const [root, home] = [ctx.tmp(), ctx.tmp()]
  sh(home, 'mkdir part whole; touch part/{sent,unsent} whole/{sent,.netrc}; ln -s part alias')
  const at = (path: string): string => rootsDirectory + join(home, path)
  const alias = { path: at('alias'), target: 'part' }
  const files = ['part/sent', 'whole/sent'].map(at)
  const behind = ['alias/sent', 'alias/unsent']
  const links = ['.', 'part', 'alias', 'part/sent', 'whole', ...behind].map((path, index) => ({
    path: `l${index}`,
    target: join(home, path),
  }))
  const context = { terminal: { env: { HOME: home }, nowEpochMs: Date.now } } as unknown as Context
  const record = { root, directories: [home] } as unknown as JobRecord
  const rules = openPathRules(root, context.terminal)
  const task = { context, share: record, record, rules, job: '000000000007', task: 0 }
  const { notes } = await mergeResults(
    { ...task, isArray: false, outputFiles: [], receivesOutput: () => false, crowded: new Set() },
    { files: files.map((path) => [path, '', 0, 0, 0, 0]), directories: [], links: [alias] },
    {
      files: files.map((path) => ({ path, digest: '', executable: false, sizeBytes: 0 })),
      directories: [],
      links: [alias, ...links],
    },
  )
  assert.equal([readdirSync(root).toSorted(), notes.length], [['l3', 'l4', 'l5'], 4])
})

t('[HOST-14] a new link may reach a result through a link that the job was given', async (ctx) => {
  const [root, outside] = [ctx.tmp(), ctx.tmp()]
  sh(outside, `touch ${root}/sent ${root}/unsent other; ln -s ${root} job; ln -s . self`)
  const targets = ['job/sent', 'job/unsent', 'self/job/sent', 'self/other']
    .map((path) => join(outside, path))
    .concat(`/proc/self/root${root}/sent`)
  const env = { HOME: ctx.tmp() }
  const context = { terminal: { env, nowEpochMs: Date.now } } as unknown as Context
  const record = { root, snapshot: { links: [join(outside, 'job')] } } as unknown as JobRecord
  const rules = openPathRules(root, context.terminal)
  const task = { context, share: record, record, rules, job: '000000000007', task: 0 }
  await mergeResults(
    { ...task, isArray: false, outputFiles: [], receivesOutput: () => false, crowded: new Set() },
    { files: [['sent', '', 0, 0, 0, 0]], directories: [], links: [] },
    {
      files: [{ path: 'sent', digest: '', executable: false, sizeBytes: 0 }],
      directories: [],
      links: targets.map((target, index) => ({ path: `l${index}`, target })),
    },
  )
  assert.equal(readdirSync(root).toSorted(), ['l0', 'sent', 'unsent'])
})

t("the output of a later task is not written through a task's link", async (ctx) => {
  const cases = [
    ['o.%a', 'o.1', 'd/log'],
    ['out%a/log', 'out1', 'd'],
    ['o.%a', `${partPrefix}JOB-1.out`, 'd/log'],
  ] as const
  for (const [pattern, name, target] of cases) {
    const rig = await openRig(ctx)
    const files = { 'd/log': 'own' }
    put(rig, files)
    await rig.call('slurm/sbatch', '-a', '0-1', '-o', pattern, '--wrap', 'true')
    rig.left = [files, { ...files, stdout: 'host' }]
    rig.tree = { links: [{ path: name.replace('JOB', rig.job().id), target }] }
    rig.isArray = true
    await rig.call('slurm/squeue')
    assert.equal([name, sh(rig.cwd, 'cat d/log')], [name, 'own'])
    assert.match(sh(rig.cwd, `cat ${pattern.replace('%a', '1')}`), /^host/)
  }
})
