// Tests which changes to a job's directory make the snapshot of its copies useless.

import { execFileSync } from 'node:child_process'
import type { Context } from '../../../../cli/base/command.ts'
import { compareFiles, fileVersionsOf } from '../../../../cli/batch/native/file-versions.ts'
import { planJobShare } from '../../../../cli/submit/plan/job-share.ts'
import type { SharePolicy } from '../../../../protocol/api/quotes.ts'
import { handlingOf } from '../../../../protocol/handling/handling.ts'
import { assert, suite } from '../../../harness.ts'
import { shareBench } from '../../submit/share/share-bench.ts'

const t = suite('changes to the files of a queued job')

const script = '#!/bin/sh\nsolve input later *.dat part7 >>table; date >stamp\n'
const policy: SharePolicy = {
  site: 'a.example' as SharePolicy['site'],
  homeAccess: 'view',
  account: 'root',
  isOffered: true,
  noExport: [],
  exportedSoftware: [],
}
const usual = { hasSiblings: true, isChecked: true, isFixed: false }
const started = { isArray: true, isFixed: true, hasStarted: true }

for (const [change, circumstances, expected] of [
  ['echo >>input', {}, 'stale'],
  ['touch later', {}, 'stale'],
  ['touch b.dat', {}, 'stale'],
  ['echo >>INCAR', {}, 'stale'],
  ['rm INCAR', { isFixed: true }, 'stale'],
  ['echo >>tool', {}, 'stale'],
  ['ln -sf input link', {}, 'stale'],
  ['echo >>run1.log; mkdir run2', {}, 'usable'],
  ['echo >>run1.log', { isChecked: false }, 'stale'],
  ['touch new', { hasSiblings: false }, 'stale'],
  ['touch new', { isChecked: false, isFixed: true }, 'usable'],
  ['echo >>table', {}, 'usable'],
  ['echo >part7', {}, 'stale'],
  ['echo >part7; echo >stamp', started, 'usable'],
  ['echo >part7', { isArray: true }, 'stale'],
  ['rm out1', started, 'stale'],
  ['echo >out1', started, 'usable'],
  ['echo >old.out', { ...started, isChecked: false }, 'stale'],
  ['echo >part7', { ...started, isChecked: false }, 'stale'],
  ['echo >>input', started, 'stale'],
  ['touch empty/part.3', started, 'usable'],
  ['mkdir -p empty/3/logs', started, 'usable'],
  ['touch empty/part.3', {}, 'usable'],
  ['touch empty/part.3', { isChecked: false }, 'stale'],
  ['rmdir empty', started, 'stale'],
  ['rmdir empty; touch empty', started, 'stale'],
  ['echo >>old.out', {}, 'stale'],
  ['touch slurm-2.out', { isChecked: false }, 'usable'],
] as const) {
  t(`[NATIVE-14] ${change} ${JSON.stringify(circumstances)}: ${expected}`, async (ctx) => {
    const { cwd, env } = (await shareBench(ctx, {})).rig
    const shell = (text: string) => execFileSync('sh', ['-ec', text], { cwd })
    shell(
      'touch -d @1 INCAR table old.out part7 stamp out1; touch input a.dat run1.log tool; chmod +x tool; ln -s INCAR link; mkdir empty',
    )
    const context = { terminal: { cwd, env, nowEpochMs: () => 0 } } as unknown as Context
    const job = {
      script,
      args: [],
      directory: cwd,
      options: {},
      inheritsEnvironment: false,
      policy,
      handling: handlingOf({ way: 'batch', options: {}, env: {}, site: '' }),
    }
    const plan = () => planJobShare(context, { ...job, sends: 'directory' })
    const around = { ...usual, ...circumstances, isOutput: (path: string) => path.endsWith('.out') }
    const before = fileVersionsOf(await plan(), around, 2_000)
    shell(change)
    assert.equal(compareFiles(before, await plan(), around).kind, expected)
  })
}
