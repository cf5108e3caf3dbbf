// Tests which of a task's lookups count as files that it lacked.

import { mkdirSync, realpathSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import type { Terminal } from '../../../cli/base/terminal.ts'
import { findMisses, missNotes } from '../../../cli/results/misses/find-misses.ts'
import { openPathRules } from '../../../cli/submit/share/path-rules.ts'
import { parseLookups } from '../../../protocol/rules/jobs/data/lookups.ts'
import { assert, suite, type Context } from '../../harness.ts'

const sources = '.cache/snakemake/snakemake/source-cache'
const t = suite('missed files')

/**
 * The job runs in ~/job, which is sent whole, and also gets ~/part/sent, ~/tools/run.py and the
 * layer ~/env. The ignore file in ~/data is invalid.
 */
function scene(ctx: Context, epochMs = Infinity) {
  const home = `${realpathSync(ctx.tmp())}/ada`
  const files = `job/in job/big.h5 data/x.csv part/sent part/other only/.hidden env/conda-meta/history
    tools/run.py tools/notes tools/helper.py env/envs/b/python bin/tool .toolrc .lesshst .Rprofile .gitconfig .ssh/id_rsa .cache/hub/model .local/lib/p/m.py
    ${sources}/runtime-cache/x ${sources}/https/wrapper.py`
  for (const path of files.split(/\s+/)) {
    mkdirSync(dirname(`${home}/${path}`), { recursive: true })
    writeFileSync(`${home}/${path}`, '')
  }
  writeFileSync(`${home}/job/.gridnodeignore`, '*.h5\n')
  writeFileSync(`${home}/data/.gridnodeignore`, '\0')
  mkdirSync(`${home}/empty`)
  writeFileSync(`${home}/only/.y z`, '')
  symlinkSync('part', `${home}/link`)
  const root = `${home}/job`
  const snapshot = {
    epochMs,
    whole: [root],
    links: [],
    searched: [`${home}/bin`],
    matched: [`${home}/tools`],
  }
  const job = {
    record: { root, directories: [home], covered: [`${home}/env`], snapshot },
    sent: {
      files: [
        'in',
        ...['part/sent', 'tools/run.py'].map((one) => `.gridnode-roots${home}/${one}`),
      ].map((path) => [path, '', 0] as const),
      directories: [],
    },
    rules: openPathRules(root, { env: { HOME: home }, cwd: root } as unknown as Terminal),
  }
  const lookups = (lines: string, exitCode: number) => ({
    entries: parseLookups(`${lines.replaceAll('~', home).replaceAll(', ', '\n')}\n`),
    exitCode,
  })
  const added = [`${root}/new.dat`, `${home}/tools/new.py`]
  const outdated = { epochMs, paths: [`${home}/part/sent`, ...added], entries: added, matches: [] }
  return {
    outdatedIn: (lines: string) =>
      findMisses(lookups(lines, 0), { ...job, outdated })[0]?.path.replace(home, '~'),
    /** Returns the paths that count after the exit codes 0, 1 and 127. */
    misses: (lines: string) =>
      [0, 1, 127].map((code) =>
        findMisses(lookups(lines, code), job)
          .map(({ path }) => path.replace(home, '~'))
          .join(),
      ),
    notes: (lines: string, exitCode = 0) => missNotes(lookups(lines, exitCode), job),
  }
}

t('[NATIVE-14] a change during the wait counts if the task could have seen it', (ctx) => {
  const { outdatedIn } = scene(ctx, 0)
  for (const [lines, path] of [
    ['read ~/link/sent', '~/part/sent'],
    ['missing ~/job/./new.dat', '~/job/new.dat'],
    ['globbed ~/job', '~/job/new.dat'],
    ['imported ~/tools', '~/tools/new.py'],
    ['imported ~/job, read ~/job/in, globbed ~/tools, listed ~/part', undefined],
  ]) {
    assert.equal(outdatedIn(lines!), path, lines)
  }
})

t('[MISS-3] a path counts if the task would have found it at its home', (ctx) => {
  const { misses } = scene(ctx)
  for (const [lines, path] of [
    ['missing ~/job/../data/x.csv', '~/data/x.csv'],
    ['missing ~/data', '~/data'],
    ['missing ~/job/big.h5', '~/job/big.h5'],
    ['missing ~/.toolrc', '~/.toolrc'],
    ['missing ~/.cache/hub/model', '~/.cache/hub/model'],
    ['missing ~/link/sent', '~/link'],
    ['listed ~/part', '~/part/other'],
    ['globbed ~/part', '~/part/other'],
    ['missing ~/data, created ~/data', '~/data'],
    ['created ~/data, listed ~/data', '~/data/x.csv'],
    ['unwritable ~/data/new', '~/data/new'],
    ['denied ~/job/../data/new', '~/data/new'],
    ['imported ~/part', '~/part/other'],
    ['traced /', '/'],
    ['home /var/guest/., missing /var/guest/.toolrc', '~/.toolrc'],
    ['home /tmp/., missing /tmp/.toolrc, missing /tmp/data', '~/.toolrc'],
  ] as const) {
    assert.equal(misses(lines), [path, path, path], lines)
  }
})

t('[MISS-3] a path does not count if it is absent, was sent, or is known to be harmless', (ctx) => {
  const { misses } = scene(ctx)
  for (const lines of [
    'missing ~/nosuch, missing /etc/passwd, missing /tmp, listed /, listed /home',
    'missing ~/job/in, missing ~/job/./in, missing ~/part/sent',
    'missing ~/empty, created ~/empty',
    'listed ~/job, listed ~/only, listed ~/env/envs',
    'missing ~/.lesshst, missing ~/.cache, missing ~/env/conda-meta/history',
    `missing ~/.cache/snakemake, missing ~/${sources}, missing ~/${sources}/runtime-cache`,
    'unwritable ~/env/__pycache__, unwritable ~/nosuch/x, denied ~/job/moved',
  ]) {
    assert.equal(misses(lines), ['', '', ''], lines)
  }
  assert.equal(scene(ctx, 1).misses('missing ~/data/x.csv, listed ~/part'), ['', '', ''])
})

t('[MISS-3] some paths count only if the task has failed', (ctx) => {
  const { misses } = scene(ctx)
  for (const [lines, path] of [
    ['missing ~/.local/lib/p', '~/.local/lib/p'],
    ['missing ~/env/envs/b', '~/env/envs/b'],
    ['missing ~/.ssh/id_rsa', '~/.ssh/id_rsa'],
    ['missing ~/.gitconfig', '~/.gitconfig'],
    ['missing ~/.Rprofile', '~/.Rprofile'],
    ['imported ~/tools', '~/tools/helper.py'],
    ['created ~/.cache/hub, missing ~/.cache/hub/model', '~/.cache/hub/model'],
    [`created ~/${sources}, missing ~/${sources}/https`, `~/${sources}/https`],
    ['unwritable ~/data/new, created ~/data', '~/data/new'],
    ['unwritable ~/env/envs/index', '~/env/envs/index'],
    ['unwritable ~/.cache/hub/lock', '~/.cache/hub/lock'],
  ] as const) {
    assert.equal(misses(lines), ['', path, path], lines)
  }
  assert.equal(misses('missing ~/bin'), ['', '', '~/bin'])
})

t('[MISS-3] the note names the file, and how to send it unless it is private', (ctx) => {
  const { notes } = scene(ctx)
  const wrong = 'its results may be wrong: it'
  assert.equal(notes('missing ~/data/x.csv'), [
    `${wrong} needed ~/data/x.csv, which was not sent; to send it, add '#GRID --share ~/data/x.csv'`,
  ])
  assert.equal(notes('missing ~/.ssh/id_rsa', 1), [
    `${wrong} failed, and may have needed ~/.ssh/id_rsa, which was not sent`,
  ])
  assert.match(notes('incomplete /')[0]!, 'too many paths')
})

t('[MISS-3] the advice is an entry that sends the path, or there is none', (ctx) => {
  const { notes } = scene(ctx)
  for (const [lines, entry] of [
    ['missing ~/data', '~/data,readonly'],
    ['listed ~/part', '~/part,readonly'],
    ['missing ~/link/other', '~/link/other'],
    ['missing ~/job/../link/sent', '~/link/sent'],
    ['missing ~/only/.y z', String.raw`~/only/.y\ z`],
    ['unwritable ~/data/new', '~/data'],
    ['denied ~/data/new', '~/data'],
    ['listed ~', undefined],
  ] as const) {
    assert.equal(/--share (.*)'$/.exec(notes(lines)[0]!)?.[1], entry, lines)
  }
})

t('[MISS-3] a pattern that the scan has expanded counts only if the task fails', (ctx) => {
  const { misses } = scene(ctx)
  assert.equal(misses('globbed ~/tools').map(Boolean), [false, true, true])
  assert.equal(misses('listed ~/tools').map(Boolean), [true, true, true])
})
