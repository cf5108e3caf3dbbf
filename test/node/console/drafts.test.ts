// Tests job drafts in the console: how the site parses them, and which errors it reports.

import { spawnSync } from 'node:child_process'
import { readDraft, type Draft } from '../../../node/api/submit/job-draft.ts'
import { alteredIn, resubmissionDraft } from '../../../node/api/submit/resubmission.ts'
import { submitCommand } from '../../../node/console/page/submit/as-command.ts'
import { itemsOf, placed } from '../../../node/console/page/submit/dropped.ts'
import {
  promptValue,
  withoutPromptValues,
  withPromptValue,
} from '../../../node/console/page/submit/prompt-values.ts'
import {
  draftSummary,
  startText,
  submitLabel,
} from '../../../node/console/page/submit/submit-text.ts'
import { shaped } from '../../../protocol/base/shape.ts'
import type { Microcredits } from '../../../protocol/base/units.ts'
import { jobDocumentShape } from '../../../protocol/rules/jobs/job.ts'
import { changeShape } from '../../../protocol/rules/jobs/request.ts'
import { promptsOf } from '../../../protocol/scripts/site-templates.ts'
import { assert, suite } from '../../harness.ts'
import { dependenciesOf } from '../api/submit/draft-dependencies.ts'

const t = suite('job parsing in the submit form')
const now = { year: 2026, month: 11, day: 20, hour: 14, minute: 0, second: 0 }
const earlier = [{ id: '3f2a91c0b7d4' }]
const around = {
  user: 'ada',
  key: '98'.repeat(32),
  site: { queue: 'normal' },
  home: { site: 'a.example', scheduler: 'slurm' },
  node: undefined,
}

function read(script: string, part: Partial<Draft> = {}) {
  const draft = { script, fileName: 'job.sh', args: '', options: [], now, ...part }
  const after = dependenciesOf(draft, around, { sweep: [earlier[0]!.id] })
  return readDraft(draft, { ...around, after })
}

t("applies the script's directives, then the options of the form", () => {
  const { rows, faults, job, overriddenLines } = read(
    '#!/bin/sh\n#SBATCH -c 2 --mem=1G -d afterok:sweep\n./a',
    {
      options: [
        { name: 'cores', value: '4' },
        { name: 'begin', value: '16:00' },
        { name: 'out', value: 'a' },
        { name: 'out', value: 'b c' },
      ],
      args: "one 'two three'",
    },
  )
  assert.equal(faults, [])
  assert.equal(overriddenLines, { cores: 2 })
  assert.ok(!rows.some(({ what }) => what === 'sites'))
  const cores = rows.find(({ what }) => what === 'cores')
  const memory = rows.find(({ what }) => what === 'memory')
  assert.equal(
    [cores?.value, cores?.from, memory?.value, memory?.line],
    ['4', 'command line', '1 GiB', 2],
  )
  assert.equal(job?.moments, { begin_ms: { at: [2026, 11, 20, 16, 0, 0] } })
  const { document } = job!
  assert.equal(
    [document['name'], document['cores'], document['memory_mib'], document['queue']],
    ['job.sh', 4, 1_024, 'normal'],
  )
  assert.equal(
    [document['args'], document['outputs']],
    [
      ['one', 'two three'],
      ['a', 'b c'],
    ],
  )
  assert.equal(document['after'], [{ kind: 'afterok', job: earlier[0]!.id, delay_seconds: 0 }])
})

t('reports errors by line or field, and blocks the submission', () => {
  const selecting = read('#!/bin/sh\n#SBATCH --constraint=skylake\n')
  assert.equal(selecting.job?.document['place'], 'home')
  assert.match(selecting.notes[0]!.words, 'the job runs at this site')
  const script = '#!/bin/sh\n#SBATCH --constraint=skylake\n#GRID --place remote\n'
  const refused = read(script, { options: [{ name: 'memory', value: 'much' }] })
  assert.equal([refused.faults[0]?.line, refused.job], [2, undefined])
  assert.equal([refused.dialect, refused.faults[0]?.answers], ['slurm', ['require', 'sites']])
  const answered = read(script, { options: [{ name: 'require', value: 'true' }] })
  assert.equal([answered.faults, answered.job !== undefined], [[], true])
  assert.match(refused.wrong['memory']!, /expected .*much/)
  assert.match(read('#!/bin/sh\n#GRID --env HERE\n').faults[0]!.words, 'HERE is not set')
  assert.match(
    read('#!/bin/sh\n#SBATCH -d afterok:none\n').faults[0]!.words,
    'dependency none not found',
  )
  assert.match(read('#!/bin/sh\n', { args: "'" }).faults[0]!.words, 'quote')
})

t(
  'a resubmitted job fills the form with its script and the options given outside the script',
  () => {
    const script = '#!/bin/sh\n#GRID --cores 2 --out a\n./a "$1"\n'
    const options = [
      { name: 'array', value: '1-4,9%2' },
      { name: 'cores', value: '3' },
      { name: 'licences', value: 'matlab:2,ansys:1' },
      { name: 'priority', value: '7' },
      { name: 'notify', value: 'end,fail' },
      { name: 'notify-to', value: 'ada@a.example' },
      { name: 'env', value: 'A=b c' },
      { name: 'budget', value: '5.50' },
      { name: 'allocation', value: 'physics-2026' },
      { name: 'sites-max', value: '2' },
      { name: 'at-most', value: 'task=1.00,core-hour=0.50' },
      { name: 'start-within', value: '10m' },
    ]
    const { document: first, wishes } = read(script, { options, args: 'x\\ y' }).job!
    const document = shaped(jobDocumentShape, first)
    assert.ok(document.ok)
    const changed = shaped(changeShape, wishes)
    assert.ok(changed.ok)
    const budget = 5_500_000n as Microcredits
    const altered = alteredIn({ ...changed.value, budget, deadline_ms: 0 })
    const wished = { ...document.value, budget: 1n as Microcredits, ...altered }
    const again = resubmissionDraft(wished, read(script).job)
    assert.equal([again.script, again.args, again.leftOut], [script, "'x y'", undefined])
    const second = read(again.script, again).job
    assert.equal([second?.document, second?.wishes], [first, wishes])
    assert.equal(again.options, options)

    const timed = '#!/bin/sh\n#SBATCH --begin=16:00\n./a\n'
    const late = resubmissionDraft(
      {
        ...wished,
        script: timed,
        begin_ms: 1,
        deadline_ms: 2,
        rerun: 0,
        after: [{ kind: 'afterok', job: earlier[0]!.id, delay_seconds: 0 }],
      },
      read(timed).job,
    )
    assert.equal(late.leftOut, ['dependencies', 'deadline', 'rerun setting'])
  },
)

t('formats the maximum cost and the expected start for the page', () => {
  const site = { site: 'b.example', cost: '6420000', slots: 1, queued: 0, speedPermille: 1_000 }
  const prices = {
    tasks: 1,
    budget: '100000000',
    sites: [site],
    more: 0,
    highest: '6420000',
    unfit: [],
    moreUnfit: 0,
  }
  assert.equal(
    [submitLabel(prices), submitLabel({ ...prices, tasks: 12 }, '1000000'), submitLabel(undefined)],
    [
      'Submit 1 job, at most 6.42 cr at current prices',
      'Submit 1 job of 12 tasks, at most 1.00 cr at current prices',
      'Submit',
    ],
  )
  const starts = [
    site,
    { ...site, slots: 0 },
    { ...site, slots: 0, queued: 7, speedPermille: 1_500 },
  ].map((one) => startText(one, 1))
  assert.equal(
    [...starts, startText(site, 4)],
    ['now', 'when cores are free', 'after 7 queued tasks, 1.50x as fast', '1 task now, 3 later'],
  )
  const { job, ...rest } = read('#!/bin/sh\n#SBATCH -c 2 --mem=1G -t 2:00:00\n')
  assert.equal(
    draftSummary({ ...rest, job: job!, prices: { ...prices, tasks: 8 } }),
    'Parsed as a Slurm script: 8 tasks, each with 2 cores, 1 GiB for at most 2h.',
  )
})

t('files dropped on the form get the input names that the script expects', () => {
  const file = (path: string) => ({ path, bytes: 2, open: async () => new Blob(['ab']) })
  const dropped = {
    files: [file('set 1/a'), file('set 1/b/c'), file('d.csv')],
    directories: ['set 1/e'],
    leftOut: [],
  }
  assert.equal(itemsOf(dropped), [
    { name: 'set 1', isDirectory: true, files: 2, bytes: 4 },
    { name: 'd.csv', isDirectory: false, files: 1, bytes: 2 },
  ])
  const wanted = [{ path: './set 1/', name: 'data' }, { path: '/home/ada/d.csv' }, { path: 'more' }]
  const { files, directories, missing } = placed(dropped, wanted)
  assert.equal(
    files.map(({ path }) => path),
    ['data/a', 'data/b/c', 'd.csv'],
  )
  assert.equal(directories, ['data/e'])
  assert.equal(missing, ['more'])
})

t('a form exported as a shell command passes its arguments to gridnode intact', () => {
  const script = '#!/bin/sh\n#GRID --in data\necho "$HOME" `id` $1 \\ !!\nEND'
  const file = (path: string) => ({ path, bytes: 2, open: async () => new Blob(['ab']) })
  const written = {
    script,
    fileName: "it's.sh",
    args: "one 'two  $x'",
    options: { cores: '4', env: 'A=b c\nB=$(id)', name: '', sites: 'a.example', budget: '-1' },
  }
  const taken = {
    number: 1,
    sites: [{ site: 'b.example', tasks: 1 }],
    atMost: '1500000',
    startsEpochMs: 0,
    doneEpochMs: 1,
  } as never
  const wordsOf = (files: readonly string[], plan?: never): string[] => {
    const command = submitCommand({
      written,
      plan,
      draft: read(script),
      dropped: { files: files.map(file), directories: [], leftOut: [] },
    })
    const shell = `gridnode() { printf '%s\\0' "$@"; cat; }\n${command}`
    const ran = spawnSync('sh', ['-c', shell], { encoding: 'utf8' })
    assert.equal(ran.stderr, '')
    return ran.stdout.split('\0')
  }
  const options = [
    'submit',
    '--name',
    "it's.sh",
    '--cores',
    '4',
    '--env',
    'A=b c',
    '--env',
    'B=$(id)',
  ]
  const work = ['-', 'one', 'two  $x', `${script}\n`]
  assert.equal(wordsOf(['data/a']), [...options, '--sites', 'a.example', '--budget=-1', ...work])
  assert.equal(
    wordsOf(['data/a', 'more/b'], taken),
    [
      ...options,
      '--in',
      'data',
      '--in',
      'more',
      '--sites',
      'b.example',
      '--budget',
      '1.50',
      ...work,
    ],
    'inputs of the command line replace ' + 'those of the script, and a plan its sites and budget',
  )
})

t("values entered for #GRID-ASK prompts become the job's environment variables and options", () => {
  const [cores, model] = promptsOf('#!/bin/sh\n#GRID-ASK cores "?"\n#GRID-ASK MODEL "?"\n')
  const said = withPromptValue(
    withPromptValue({ env: 'A=1\nMODEL=x' }, cores!, '4'),
    model!,
    'a=b $(id)',
  )
  assert.equal(said, { env: 'A=1\nMODEL=a=b $(id)', cores: '4' })
  assert.equal([promptValue(said, cores!), promptValue(said, model!)], ['4', 'a=b $(id)'])
  assert.equal(withoutPromptValues(said, [cores!, model!]), { env: 'A=1', cores: '' })
  const { asks, wrong } = read('#!/bin/sh\n#GRID-ASK cores "?" 1 1-4\n', {
    options: [{ name: 'cores', value: '5' }],
  })
  assert.equal([asks?.length, Object.keys(wrong)], [1, ['cores']])
})

t(
  'options that work only on the command line, such as --share, cause an error or a warning',
  () => {
    const shared = read('#!/bin/sh\n#GRID --share /data/ref\n./a')
    assert.equal(shared.job, undefined)
    assert.match(shared.faults[0]!.words, '--share needs your files')
    const limited = read('#!/bin/sh\n#SBATCH --propagate=STACK\n./a')
    assert.match(limited.notes[0]!.words, '--propagate is ignored')
  },
)
