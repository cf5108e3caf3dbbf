// The submit form: dropped scripts, the saved draft, and the reasons that prevent submission.

import { readDraft } from '../../../node/api/submit/job-draft.ts'
import { blockerOf } from '../../../node/console/page/submit/blocker.ts'
import type { Dropped } from '../../../node/console/page/submit/dropped.ts'
import { emptyForm, loadForm, saveForm } from '../../../node/console/page/submit/form-state.ts'
import { withShell } from '../../../node/console/page/submit/parsed-draft.ts'
import {
  chooseScript,
  interpreterCalled,
  runnableFiles,
  sameScript,
} from '../../../node/console/page/submit/script-file.ts'
import { otherCostText, planMarks } from '../../../node/console/page/submit/submit-text.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import { templateDescription } from '../../../protocol/scripts/site-templates.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('the submit form')

function droppedOf(files: Readonly<Record<string, string | Uint8Array<ArrayBuffer>>>): Dropped {
  return {
    files: Object.entries(files).map(([path, content]) => {
      const blob = new Blob([content])
      return { path, bytes: blob.size, open: async () => blob }
    }),
    directories: [],
    leftOut: [],
  }
}

function draftOf(script: string, options: Readonly<Record<string, string>> = {}) {
  const now = { year: 2026, month: 11, day: 20, hour: 14, minute: 0, second: 0 }
  const list = Object.entries(options).map(([name, value]) => ({ name, value }))
  return readDraft(
    { script: withShell(script), fileName: 'script', args: '', options: list, now },
    {
      user: 'ada',
      key: '98'.repeat(32),
      site: {},
      home: { site: 'a.example', scheduler: 'slurm' },
      node: undefined,
      after: ok([]),
    },
  )
}

t('a program in a dropped folder runs in that folder with its interpreter', async () => {
  const project = droppedOf({
    'study/lib/fit.py': 'pass\n',
    'study/my plot.R': '\uFEFFx <- 1\r\n',
    'study/run': '#!/bin/sh\n',
    'study/data.csv': 'a\r\n',
    'study/.git/hook.sh': 'true\n',
    'study/lib/__init__.py': '\n',
  })
  assert.equal(await runnableFiles(project), ['study/my plot.R', 'study/run', 'study/lib/fit.py'])
  const { script, fileName, dropped } = (await chooseScript(project, 'study/my plot.R'))!
  assert.equal([script, fileName], [`#!/bin/sh\nRscript 'my plot.R' "$@"\n`, 'my plot.R'])
  assert.equal(interpreterCalled(script), 'Rscript')
  const bytesOf = async (path: string): Promise<string> => {
    const blob = await dropped.files.find((one) => one.path === path)!.open()
    return Buffer.from(await blob.arrayBuffer()).toString()
  }
  assert.equal([await bytesOf('my plot.R'), await bytesOf('data.csv')], ['x <- 1\n', 'a\r\n'])
  assert.match((await chooseScript(project, 'study/lib/fit.py'))!.script, 'python3 lib/fit.py')
  const again = await sameScript(project, { script, name: 'renamed' })
  assert.equal(
    again?.dropped.files.map(({ path }) => path),
    dropped.files.map(({ path }) => path),
  )
  assert.equal(await sameScript(project, { script: 'cd study; ./run\n', name: '' }), undefined)
  assert.equal(draftOf(script).job?.document['outputs'], ['**/**'])
})

t('dropped shell and batch scripts in Windows text formats open in the editor', async () => {
  const all = droppedOf({
    'a.sh': '\uFEFFecho a\r\necho b\r\n',
    'b.py': '#SBATCH -c 2\r\nprint(1)\r\n',
    'c.sh': new Uint8Array(Buffer.from('\uFEFF#!/bin/sh\r\n', 'utf16le')),
    'd.sh': new Uint8Array([0x23, 0xe4]),
  })
  const chosen = await Promise.all(all.files.map(({ path }) => chooseScript(all, path)))
  assert.equal(
    chosen.map((one) => one?.script),
    [
      '#!/usr/bin/env bash\necho a\necho b\n',
      '#!/usr/bin/env python3\n#SBATCH -c 2\nprint(1)\n',
      '#!/bin/sh\n',
      undefined,
    ],
  )
  assert.equal(chosen[0]!.dropped.files.length, 3)
})

t('a walltime may have spelled-out units, such as "2 hours"', () => {
  const seconds = ['2 hours', '2 Days', '1 hour 30 minutes', '45 mins', '1 month'].map(
    (walltime) => draftOf('true\n', { walltime }).job?.document['walltime_seconds'],
  )
  assert.equal(seconds, [7_200, 172_800, 5_400, 2_700, undefined])
})

t(
  "a page reload restores each user's form, and blocks submission until the files are added again",
  () => {
    const stored = new Map<string, string>()
    const storage = {
      getItem: (key: string) => stored.get(key) ?? null,
      setItem: (key: string, value: string) => void stored.set(key, value),
      removeItem: (key: string) => void stored.delete(key),
    }
    const typed = { ...emptyForm, script: 'true\n', options: { cores: '2' } }
    saveForm(storage, 'ada', { ...typed, dropped: droppedOf({ 'data/a': 'a' }) })
    const loaded = loadForm(storage, 'ada')
    assert.equal([loaded, loadForm(storage, 'bob')], [{ ...typed, lost: ['data'] }, emptyForm])

    const ready = {
      form: typed,
      draft: draftOf('true\n'),
      isOffline: false,
      isAsking: false,
      missing: [],
    }
    const reasons = [
      {},
      { form: loaded },
      { form: emptyForm },
      { form: emptyForm, isAsking: true },
      { draft: undefined, isOffline: true },
      { draft: draftOf('true\n', { cores: 'many' }) },
      { draft: draftOf('#!/bin/sh\n#GRID --cores many\n') },
      { missing: ['ref.fa'] },
    ].map((part) => blockerOf({ ...ready, ...part }, (option) => option))
    assert.equal(reasons, [
      undefined,
      'Add the input files again, or choose to submit without them.',
      'Add a script or a project folder first.',
      'Choose the file to run.',
      'The site is not responding; retrying.',
      'Correct the field “cores”.',
      'Correct line 2 of the script.',
      'Add the input ref.fa.',
    ])
  },
)

t(
  "the cheapest and fastest placement plans are labeled; a template's first comment is its description",
  () => {
    const plan = (atMost: string, doneEpochMs: number) => ({
      number: 1,
      sites: [],
      startsEpochMs: 0,
      atMost,
      doneEpochMs,
    })
    const plans = [plan('9', 7), plan('10', 5), plan('30', 5)]
    assert.equal(
      plans.map((one) => planMarks(one, plans)),
      [['Cheapest'], ['Fastest'], []],
    )
    assert.equal(otherCostText('4000000', '1000000'), '1.00 cr (75 % less)')
    assert.equal(
      templateDescription('#!/bin/sh\n#GRID -c 2\n# Aligns reads.\nbwa\n# no\n'),
      'Aligns reads.',
    )
  },
)
