// Tests which names travel with a job, and which listings and uses of them count as misses.

import { mkdirSync, realpathSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import type { Terminal } from '../../../cli/base/terminal.ts'
import { findMisses } from '../../../cli/results/check/misses/find-misses.ts'
import { arrayOutputsVariable } from '../../../cli/submit/share/array-outputs.ts'
import { selectAgain, selectorOf } from '../../../cli/submit/share/list-share.ts'
import { listingOrder } from '../../../cli/submit/share/listing-order.ts'
import { openPathRules } from '../../../cli/submit/share/path-rules.ts'
import type { Share } from '../../../cli/submit/share/share.ts'
import { parseLookups } from '../../../protocol/rules/jobs/data/lookups.ts'
import { assert, suite, type Context } from '../../harness.ts'

const t = suite('listings')

function homeWith(ctx: Context, files: string, env = {}) {
  const home = `${realpathSync(ctx.tmp())}/ada`
  for (const path of files.split(/\s+/)) {
    mkdirSync(dirname(`${home}/${path}`), { recursive: true })
    writeFileSync(`${home}/${path}`, '')
  }
  return {
    home,
    terminal: {
      env: { HOME: home, ...env },
      cwd: home,
      nowEpochMs: Date.now,
    } as unknown as Terminal,
  }
}

/** Returns the unsent entries of the order, as `TYPE PATH`. The parts are files, unless they end with a slash. */
function namesOf(
  { home, terminal }: ReturnType<typeof homeWith>,
  {
    directory,
    parts,
    ...more
  }: Omit<Partial<Share>, 'parts'> & { directory: string; parts: string },
): string[] {
  const share: Share = {
    root: directory,
    directories: [home],
    parts: parts.split(' ').map((one) => ({
      path: `${home}/${one}`.replace(/\/+$/, ''),
      extent: one.endsWith('/') ? 'empty' : 'whole',
    })),
    bytesMax: Infinity,
    links: [],
    generated: [],
    excluded: [],
    orderedLayers: [],
    naming: { directory, storage: [`${home}/scratch`] },
    ...more,
  }
  const { rules } = selectorOf(share, terminal)
  let current = ''
  return listingOrder(share, selectAgain(share, terminal)!, { rules, terminal })
    .split('\0')
    .flatMap((word) => {
      if (word.startsWith('/')) current = word.replace(/^\/\./, share.root)
      const [, type, name] = (!current.startsWith('//') && /^(\d+)\/(.*)/.exec(word)) || []
      return name ? `${type} ${current.replace(home, '~')}/${name}` : []
    })
    .toSorted()
}

t("[MISS-11] names leave only from the directories of a job's work", (ctx) => {
  const place = homeWith(
    ctx,
    `sent no project/sent project/no project/job/in project/job/.env project/job/large/no
    project/job/restricted/no project/job/__pycache__/no project/job/out_2 way/no way/data/sent
    way/data/other scratch/sent scratch/no scratch/unrelated/no .ssh/no`,
    { [arrayOutputsVariable]: 'out_\\d+$' },
  )
  const directory = `${place.home}/project/job`
  symlinkSync('in', `${directory}/link`)
  const parts =
    '/ sent project/sent project/job/in project/job/restricted/ way/data/sent scratch/ scratch/sent .ssh/'
  assert.equal(namesOf(place, { directory, parts, excluded: [`${directory}/restricted`] }), [
    '10 ~/project/job/link',
    '4 ~/project/job/large',
    '8 ~/project/job/.env',
    '8 ~/way/data/other',
  ])
  assert.equal(namesOf(place, { directory, parts: 'sent', excluded: [directory] }), [])
})

t("[MISS-11] the job's own directory has its names, even if it is a storage directory", (ctx) => {
  const place = homeWith(ctx, 'other scratch/in scratch/other')
  const directory = `${place.home}/scratch`
  assert.equal(namesOf(place, { directory, parts: 'scratch/in' }), ['8 ~/scratch/other'])
  assert.equal(namesOf(place, { directory: place.home, parts: '/' }), ['4 ~/scratch', '8 ~/other'])
})

t('[MISS-11] a data layer has the names of its withheld entries', (ctx) => {
  const place = homeWith(ctx, 'job/in ref/a ref/keys/id_rsa')
  const [directory, layers] = [`${place.home}/job`, [`${place.home}/ref`]]
  const names = (orderedLayers: string[]) =>
    namesOf(place, { directory, parts: 'job/in', covered: layers, orderedLayers })
  assert.equal([names(layers), names([])], [['8 ~/ref/keys/id_rsa'], []])
})

t('[MISS-3] an entry counts if a listing has lacked it, or if the task has used it', (ctx) => {
  const { home, terminal } = homeWith(
    ctx,
    `job/in job/.env job/run.log job/__pycache__/a.pyc job/d/e/sent job/d/e/other job/whole/sent
    job/lib/m.py job/old/slurm-7.out ref/a ref/.netrc`,
  )
  const root = `${home}/job`
  const rules = openPathRules(root, terminal)
  const sent = {
    files: ['in', 'd/e/sent', 'whole/sent'].map((path) => [path, '', 0, 1, 0] as const),
    directories: ['lib', 'old'],
  }
  const layers = [`${home}/ref`]
  for (const [lines, path] of [
    ['listed ~/job', '~/job/.env'],
    ['globbed ~/job', '~/job/.env'],
    ['listed ~/job, unsent ~/job/.env', undefined],
    ['listed ~/job/old', '~/job/old/slurm-7.out'],
    ['listed ~/ref', '~/ref/.netrc'],
    ['listed ~/ref, unsent ~/ref/.netrc', undefined],
    [`listed ${dirname(home)}, listed ~/job/whole`, undefined],
    ['imported ~/job', undefined],
    ['imported ~/job/lib', '~/job/lib/m.py'],
    ['imported ~/job/lib, unsent ~/job/lib/m.py', undefined],
    ['listed ~/job/whole, unsent ~/job/whole/gone, missing ~/job/whole/gone', '~/job/whole/gone'],
    ['claimed ~/job/.env, written ~/job/.env', '~/job/.env'],
    ['opened ~/job/d/e/other, written ~/job/d/e/other', '~/job/d/e/other'],
    ['appended ~/job/d/e/other, opened ~/job/d/e/other', '~/job/d/e/other'],
    ['appended ~/job/d/e/other, claimed ~/job/new, opened ~/job/in, written ~/job/in', undefined],
    ['written ~/job/d/e/other, opened ~/job/d/e/other', undefined],
    ['deleted ~/job/d', '~/job/d/e/other'],
    ['deleted ~/job/whole', undefined],
  ] as const) {
    const entries = parseLookups(`${lines.replaceAll('~', home).replaceAll(', ', '\n')}\n`)
    for (const more of [{}, { hasHome: true } as const]) {
      const snapshot = { epochMs: Infinity, links: [], searched: [], dataLayers: layers }
      const streams = { out: 'run.log', error: 'run.log', join: true }
      const record = { root, streams, covered: layers, snapshot: { ...snapshot, ...more } }
      const [miss] = findMisses({ entries, exitCode: 0 }, { record, sent, rules })
      assert.equal(miss?.path.replace(home, '~'), path, lines)
    }
  }
})
