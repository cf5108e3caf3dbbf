// A script that a program submits becomes the same job as with `gridnode submit`, or is rejected.

import { submit } from '../../../../cli/commands/submit.ts'
import {
  readScriptJob,
  type ScriptContext,
  type ScriptJob,
} from '../../../../node/api/submit/script-job.ts'
import {
  supportedOptions,
  unsupportedOptions,
} from '../../../../node/http/openapi/script-options.ts'
import { submission } from '../../../../node/http/openapi/submission-body.ts'
import { ok } from '../../../../protocol/base/outcome.ts'
import { assert, suite } from '../../../harness.ts'
import { dependenciesOf } from './draft-dependencies.ts'

const t = suite('script submission through the HTTP API')

const sh = '#!/bin/sh\n'
const context: ScriptContext = {
  user: 'ada',
  key: '07'.repeat(32),
  site: { walltimeSeconds: 120, cores: 3, queue: 'short' },
  home: { site: 'a.example', scheduler: 'slurm' },
  node: undefined,
  after: ok([]),
  nowEpochMs: Date.UTC(2030, 11, 31, 20),
  inputPaths: ['data/a.txt'],
}

function read(body: unknown): ScriptJob | string {
  const request = submission.read(new URLSearchParams(), Buffer.from(JSON.stringify(body)))
  if (!request.ok) return request.refusal.detail
  if ('job' in request.value) return 'signed'
  const after = dependenciesOf({ options: [], ...request.value }, context)
  const job = readScriptJob(request.value, { ...context, after })
  return job.ok ? job.value : job.refusal
}

function accepted(body: unknown): ScriptJob {
  const job = read(body)
  if (typeof job === 'string') throw new Error(job)
  return job
}

t(
  "[API-1] every gridnode submit option is on either the API's supported or its unsupported list",
  () => {
    assert.equal(
      [...supportedOptions, ...unsupportedOptions.keys()].toSorted(),
      Object.keys(submit.options).toSorted(),
    )
  },
)

t(
  '[SPARE-1] interruptible is accepted as a boolean request option and as a script directive',
  () => {
    const script = `${sh}#GRID --interruptible --cores 2\ntrue\n`
    const constraintOf = (body: object): unknown => accepted(body).constraints.interruptible
    assert.equal(constraintOf({ script: sh, options: { interruptible: true } }), 1)
    assert.equal(constraintOf({ script }), 1)
    assert.equal(constraintOf({ script, options: { interruptible: false } }), undefined)
    assert.equal(
      read({ script: sh, options: { interruptible: 'yes' } }),
      "options.interruptible: expected no value, true or false, got 'yes'",
    )
  },
)

t("[API-1] options override directives, which override the site's defaults", () => {
  const { document, notes } = accepted({
    script: `${sh}#SBATCH -c 4 --mem=2G\n#PBS -N other\ncat $HOME/x\n`,
    options: { mem: 512, env: ['A=1', 'B=2'], hold: true },
  })
  const { cores, memory_mib, walltime_seconds, queue, hold, dialect } = document
  assert.equal(
    [cores, memory_mib, walltime_seconds, queue, hold, dialect],
    [4, 512, 120, 'short', 1, 'slurm'],
  )
  assert.equal(
    document.environment.filter(({ name }) => name.length === 1).map(({ value }) => value),
    ['1', '2'],
  )
  assert.equal(
    notes.map(({ code, line }) => [code, line]),
    [
      ['ignored_directive', 3],
      ['script_warning', 4],
    ],
  )
})

t(
  '[API-1] a batch script without input files gets the same warning as with gridnode submit',
  () => {
    const job = readScriptJob({ script: `${sh}#SBATCH -c 1\n` }, { ...context, inputPaths: [] })
    assert.equal(job.ok && job.value.notes.map(({ code }) => code), ['no_inputs'])
  },
)

t('[API-1] times in job options are interpreted as UTC', () => {
  const { document, constraints } = accepted({
    script: sh,
    options: { begin: '16:00', 'start-by': 'now+2days', deadline: '2031-03-01T10:00' },
  })
  assert.equal(document.begin_ms, Date.UTC(2031, 0, 1, 16))
  assert.equal(constraints, {
    deadline_ms: Date.UTC(2031, 2, 1, 10),
    start_by_ms: Date.UTC(2031, 0, 2, 20),
  })
})

t('[API-1] an input declared with --in must be among the files of the request', () => {
  accepted({ script: `${sh}#GRID --in data --in ./data/a.txt --in /x/y=data/a.txt --in .\n` })
  assert.match(
    read({ script: `${sh}#GRID --in data/b.txt\n` }) as string,
    /input data\/b.txt .* "files"/,
  )
})

t('[API-1] an unknown, invalid or unsupported field is rejected instead of ignored', () => {
  const cases: readonly (readonly [object, RegExp])[] = [
    [{ script: undefined }, /^script: expected a value/],
    [{ script: 'hostname' }, /expected #!/],
    [{ script: `${sh}\0` }, /expected text/],
    [{ script: `${sh}#SBATCH --nonsense\n` }, /line 2.*--nonsense/],
    [{ script: `${sh}#GRID --image docker://alpine\n` }, /--image .* not supported by the API/],
    [{ script: `${sh}#GRID --in https://data.example/a\n` }, /--in .* not supported by the API/],
    [{ cores: 4 }, /^cores: unknown key/],
    [{ options: ['--cores', '4'] }, /^options: expected a record/],
    [{ options: { '--cores': 4 } }, /did you mean cores\?/],
    [{ options: { constructor: 4 } }, /unknown option; expected one of after, /],
    [{ options: { wait: true } }, /not supported by the API: read .*events/],
    [{ options: { cores: 1.5 } }, /^options.cores: expected a number of cores/],
    [{ options: { cores: null } }, /^options.cores: expected a string/],
    [{ options: { name: true } }, /^options.name: expected a string/],
    [{ options: { out: [] } }, /an empty list/],
    [{ options: { sites: ['a.example', 'b.example'] } }, /only one value/],
    [{ options: { cores: 1, cpus: 2 } }, /only one value/],
    [{ options: { env: 'HOME' } }, /expected NAME=VALUE/],
    [{ options: { hold: 'yes' } }, /true or false/],
    [{ options: { dialect: 'condor' } }, /expected one of slurm/],
    [{ options: { late: 'end' } }, /requires --deadline/],
    [{ options: { deadline: '2020-01-01' } }, /in the past/],
    [{ options: { after: 'afterok:3db7' } }, /3db7 not found/],
    [{ files: { 'a.txt': 'aGk=' } }, /^files: expected a list/],
    [{ files: [{ path: 'a', base64: 'hello!' }] }, /^files\[0\].base64: expected base64/],
    [{ nonce: '' }, /^nonce: /],
  ]
  for (const [change, message] of cases) {
    const refusal = read({ script: sh, ...change })
    assert.match(
      typeof refusal === 'string' ? refusal : `accepted: ${JSON.stringify(change)}`,
      message,
    )
  }
})

t('[PLATFORM-6] a script that selects nodes is restricted to its home, with a warning', () => {
  const { document, notes } = accepted({ script: `${sh}#SBATCH -C ib\n` })
  assert.equal([document.place, notes[0]?.code], ['home', 'node_selection'])
  assert.equal(document.platform, { node_selectors: [{ kind: 'constraint', value: 'ib' }] })
})
