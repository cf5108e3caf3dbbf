// Fuzzes the script form of `POST /v1/jobs`: its schema, its options and the job that results.

import { readScriptJob } from '../../node/api/submit/script-job.ts'
import { supportedOptions } from '../../node/http/openapi/script-options.ts'
import { submission } from '../../node/http/openapi/submission-body.ts'
import { ok } from '../../protocol/base/outcome.ts'
import { shaped, unshape } from '../../protocol/base/shape.ts'
import { changeShape } from '../../protocol/rules/jobs/request.ts'
import { optionSpellings } from '../../protocol/scripts/options/option-table.ts'
import { requireThat } from './require-that.ts'
import type { Target } from './target.ts'

const known = new Set([
  ...supportedOptions,
  ...[...optionSpellings.values()].flatMap(({ name, option }) => (name === option ? [] : name)),
])

const requests = [
  { script: '#!/bin/sh\n#SBATCH -c 4 --array=1-9:2\nhostname\n', nonce: 'order-17' },
  {
    script: '#!/bin/sh\n#GRID --in data\ncat $HOME/x\n',
    args: ['a', ''],
    options: { cores: 2, env: ['A=1', 'B='], hold: true, out: 'out/*', time: '1:30:00' },
    files: [{ path: 'data/x', base64: 'aGk=', executable: true }],
  },
  {
    script: '#PBS -l walltime=1:00:00\ntrue\n',
    options: {
      dialect: 'pbs',
      begin: '16:00',
      deadline: '2031-01-20T12:00',
      'max-price': 'task=2',
    },
    files: { tree: 'ab'.repeat(32) },
  },
]

export const apiTargets: readonly Target[] = [
  {
    name: 'script submission',
    cost: 4,
    seeds: () => requests.map((request) => JSON.stringify(request)),
    check(input) {
      const request = submission.read(new URLSearchParams(), Buffer.from(input))
      if (!request.ok || 'job' in request.value) return
      const { files = [], options = [] } = request.value
      const job = readScriptJob(request.value, {
        user: 'ada',
        key: '07'.repeat(32),
        site: {},
        home: { site: 'a.example', scheduler: 'slurm' },
        node: undefined,
        after: ok([]),
        nowEpochMs: 1_800_000_000_000,
        inputPaths: 'tree' in files ? [] : files.map(({ path }) => path),
      })
      if (!job.ok) return
      const { document, constraints } = job.value
      requireThat(
        options.every(({ name }) => known.has(name)),
        'an unknown option is rejected',
      )
      requireThat(
        document.user === 'ada' && document.data === undefined,
        "the job is the caller's, without remote data",
      )
      requireThat(shaped(changeShape, unshape(constraints)).ok, 'the constraints can be signed')
    },
  },
]
