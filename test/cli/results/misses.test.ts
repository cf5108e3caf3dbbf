// Tests which of a task's lookups count as files that it lacked.

import { mkdirSync, realpathSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import type { Terminal } from '../../../cli/base/terminal.ts'
import { findMisses, missText } from '../../../cli/results/check/misses/find-misses.ts'
import { localeUseOf } from '../../../cli/results/check/misses/missing-locale.ts'
import { appendedFilesOf } from '../../../cli/results/check/misses/script-patterns.ts'
import { requiredPrograms } from '../../../cli/results/check/misses/system-files.ts'
import { openPathRules } from '../../../cli/submit/share/path-rules.ts'
import { parseLookups } from '../../../protocol/rules/jobs/data/lookups.ts'
import { scanJob } from '../../../protocol/scripts/shell/scan-job.ts'
import { assert, suite, type Context } from '../../harness.ts'

const sources = '.cache/snakemake/snakemake/source-cache'
const t = suite('missed files')

/**
 * The job runs in ~/job, which is sent whole, and also gets ~/part/sent, ~/tools/run.py and the
 * layer ~/env. The ignore file in ~/data is invalid.
 */
function scene(
  ctx: Context,
  epochMs = Infinity,
  { hasHome = false, script = 'cat ~/tools/r*.py' } = {},
) {
  const home = `${realpathSync(ctx.tmp())}/ada`
  const files = `job/in job/big.h5 job/exp/last.h5 job/.git/HEAD job/slurm-7.out ref/a ref/.netrc data/x.csv part/sent part/other only/.hidden env/conda-meta/history
    tools/run.py tools/notes tools/helper.py env/envs/b/python bin/tool .toolrc .lesshst .Rprofile .gitconfig .ssh/id_rsa .cache/hub/model .local/lib/p/m.py
    ${sources}/runtime-cache/x ${sources}/https/wrapper.py`
  for (const path of files.split(/\s+/)) {
    mkdirSync(dirname(`${home}/${path}`), { recursive: true })
    writeFileSync(`${home}/${path}`, '')
  }
  writeFileSync(`${home}/job/.gridnodeignore`, '*.h5\n.git\n')
  writeFileSync(`${home}/data/.gridnodeignore`, '\0')
  mkdirSync(`${home}/empty`)
  writeFileSync(`${home}/only/.y z`, '')
  mkdirSync(`${home}/odd/a\tb`, { recursive: true })
  symlinkSync('part', `${home}/link`)
  const root = `${home}/job`
  const scan = scanJob({ script, args: [], directory: root, env: { HOME: home } })
  const snapshot = {
    epochMs,
    whole: [root],
    links: [],
    searched: [`${home}/bin`],
    ...localeUseOf(scan),
    programs: requiredPrograms({
      scan,
      software: { systemPrograms: ['sort', 'tr', 'free'] },
    } as never),
    appended: appendedFilesOf(scan),
    dataLayers: [`${home}/ref`],
    ...(hasHome && { hasHome: true as const }),
  }
  const job = {
    record: { root, directories: [home], covered: [`${home}/env`, `${home}/ref`], snapshot },
    sent: {
      files: [
        'in',
        '.gridnodeignore',
        ...['part/sent', 'tools/run.py'].map((one) => `.gridnode-roots${home}/${one}`),
      ].map((path) => [path, '', 0, 1, 0] as const),
      directories: ['exp'],
    },
    rules: openPathRules(root, { env: { HOME: home }, cwd: root } as unknown as Terminal),
  }
  const lookups = (lines: string, exitCode: number) => ({
    entries: parseLookups(`${lines.replaceAll('~', home).replaceAll(', ', '\n')}\n`),
    exitCode,
  })
  const added = [`${root}/new.dat`, `${home}/tools/new.py`]
  const outdated = { epochMs, paths: [`${home}/part/sent`, ...added], entries: added }
  return {
    home,
    startedAt: (startedEpochMs: number, lines: string, more = {}) =>
      findMisses(lookups(lines, 0), { ...job, startedEpochMs, ...more })[0]?.path.replace(
        home,
        '~',
      ),
    outdatedIn: (lines: string) =>
      findMisses(lookups(lines, 0), { ...job, outdated })[0]?.path.replace(home, '~'),
    /** Returns the paths that count after the exit codes 0, 1 and 127. */
    misses: (lines: string) =>
      [0, 1, 127].map((code) =>
        findMisses(lookups(lines, code), job)
          .map(({ path }) => path.replace(home, '~'))
          .join(),
      ),
    notes: (lines: string, exitCode = 0) => [
      missText(findMisses(lookups(lines, exitCode), job), job),
    ],
  }
}

t('[NATIVE-14] a change during the wait counts if the task could have seen it', (ctx) => {
  const { outdatedIn } = scene(ctx, 0)
  for (const [lines, path] of [
    ['claimed ~/link/sent', '~/part/sent'],
    ['opened ~/part/sent', '~/part/sent'],
    ['examined ~/part/sent', '~/part/sent'],
    ['appended ~/part/sent, written ~/job/new.dat', undefined],
    ['missing ~/job/./new.dat', '~/job/new.dat'],
    ['globbed ~/job', '~/job/new.dat'],
    ['imported ~/tools', '~/tools/new.py'],
    ['imported ~/job, opened ~/job/in, listed ~/part', undefined],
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
    ['imported ~/tools', '~/tools/helper.py'],
    ['traced /', '/'],
    ['missing ~/data, exhausted /', '/'],
    ['unwritable ~/env/envs/index, refused ~/env/envs/index', '~/env/envs/index'],
    ['unwritable ~/ref/a, refused ~/ref/a', '~/ref/a'],
    ['illegal ~/job/in', '~/job/in'],
    ['foreign /keyctl', '/keyctl'],
    ['faulted /5/tmp/a', '/5/tmp/a'],
    ['killed /9/sort', '/9/sort'],
    ['missing ~/.Rprofile', '~/.Rprofile'],
    ['listed ~/job/exp', '~/job/exp/last.h5'],
    ['home /var/guest/., missing /var/guest, missing /var/guest/.toolrc', '~/.toolrc'],
    ['home /tmp/., missing /tmp/.toolrc, missing /tmp/data', '~/.toolrc'],
  ] as const) {
    assert.equal(misses(lines), [path, path, path], lines)
  }
})

t('[MISS-3] a path does not count if it is absent, was sent, or is known to be harmless', (ctx) => {
  const { misses } = scene(ctx)
  for (const lines of [
    'missing ~/nosuch, missing /etc/passwd, missing /tmp, listed /',
    'missing ~/job/in, missing ~/job/./in, missing ~/part/sent',
    'missing ~/empty, created ~/empty',
    'imported ~/job, imported ~/part, listed ~/env/envs',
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
    ['created ~/.cache/hub, missing ~/.cache/hub/model', '~/.cache/hub/model'],
    [`created ~/${sources}, missing ~/${sources}/https`, `~/${sources}/https`],
    ['unwritable ~/data/new, created ~/data', '~/data/new'],
    ['unwritable ~/env/envs/index', '~/env/envs/index'],
    ['unwritable ~/env/.cache, refused ~/env/.cache', '~/env/.cache'],
    ['unwritable ~/.cache/hub/lock', '~/.cache/hub/lock'],
  ] as const) {
    assert.equal(misses(lines), ['', path, path], lines)
  }
  assert.equal(misses('missing ~/bin'), ['', '', '~/bin'])
})

t('[HOST-1] a link or rename between mounts counts unless the task has copied the file', (ctx) => {
  const { notes, misses } = scene(ctx)
  assert.equal(notes('crossed ~/ref/a/~/job/b'), [
    'could not link or rename ~/ref/a to ~/job/b, which is on another file system there',
  ])
  for (const lines of ['crossed ~/ref/a/~/job/b, written ~/job/b', 'crossed /tmp/a/~/job/b'])
    assert.equal(misses(lines), ['', '', ''], lines)
})

t('[HOST-12] the use of an attribute counts only for the files of a job with a home', (ctx) => {
  assert.equal(scene(ctx).misses('attribute ~/job/b'), ['', '', ''])
  const { notes, misses } = scene(ctx, Infinity, { hasHome: true })
  assert.equal(misses('attribute ~/job/b'), ['~/job/b', '~/job/b', '~/job/b'])
  assert.equal(misses('attribute /tmp/b, attribute ~/job/__pycache__/b'), ['', '', ''])
  const many = Array.from({ length: 9 }, (_, at) => `attribute ~/job/${at}`).join(', ')
  assert.equal(misses(`missing ~/data/x.csv, ${many}`)[0], '~/job/8,~/data/x.csv')
  assert.equal(notes('attribute /usr/bin/tar'), [
    'ran tar, which needs file attributes that do not travel',
  ])
})

t('[HOST-18] the use of access times counts for a job with a home', (ctx) => {
  assert.equal(scene(ctx).misses('attribute /usr/bin/find')[0], '')
  const { home, notes, misses } = scene(ctx, Infinity, { hasHome: true })
  assert.equal(notes('attribute /usr/bin/find'), [
    'used access times with find, and they do not travel',
  ])
  writeFileSync(`${home}/tools/run.py`, 'os.utime(b, (a.st_atime, a.st_mtime))\n# st_atime')
  assert.equal(misses('opened ~/tools/run.py')[0], '')
  writeFileSync(`${home}/tools/run.py`, 'if os.path.getatime(a) < limit: os.remove(a)')
  assert.equal(misses('examined ~/tools/run.py')[0], '')
  assert.equal(notes('opened ~/tools/run.py'), [
    'may have used access times in ~/tools/run.py, and they do not travel',
  ])
})

t('[MISS-3] a job without a home misses the system programs that its script runs', (ctx) => {
  const { misses } = scene(ctx, Infinity, { script: 'sort in; free; grep -q x in && tr a b' })
  assert.equal(misses('missing /usr/bin/sort')[0], '/usr/bin/sort')
  assert.equal(misses('missing /usr/bin/sort, opened /opt/bin/sort')[0], '')
  assert.equal(misses('missing /usr/bin/tr, missing /usr/bin/free')[0], '')
})

t('[MISS-3] the note names the file, and how to send it unless it is private', (ctx) => {
  const { notes } = scene(ctx)
  assert.equal(notes('missing ~/data/x.csv'), [
    `needed ~/data/x.csv, which was not sent; to send it, add '#GRID --share ~/data/x.csv'`,
  ])
  assert.equal(notes('missing ~/.ssh/id_rsa', 1), [
    `failed, and may have needed ~/.ssh/id_rsa, which was not sent`,
  ])
})

t('[MISS-3] the advice is an entry that sends the path, or there is none', (ctx) => {
  const { notes } = scene(ctx)
  for (const [lines, entry] of [
    ['missing ~/data', '~/data,readonly'],
    ['listed ~/part', '~/part,readonly'],
    ['missing ~/link/other', '~/link/other'],
    ['missing ~/job/../link/sent', '~/link/sent'],
    ['missing ~/only/.y z', String.raw`~/only/.y\ z`],
    ['listed ~/odd', '~/odd,readonly'],
    ['missing ~/odd/a\tb', '~/odd,readonly'],
    ['unwritable ~/odd/a\tb/new', '~/odd'],
    ['unwritable ~/data/new', '~/data'],
    ['denied ~/data/new', '~/data'],
    ['listed ~', undefined],
  ] as const) {
    assert.equal(/--share (.*)'$/.exec(notes(lines)[0]!)?.[1], entry, lines)
  }
})

t('[MISS-3] the system, the settings and all entries count only for a job with a home', (ctx) => {
  const [withHome, without] = [scene(ctx, Infinity, { hasHome: true }), scene(ctx)]
  for (const [lines, path] of [
    ['missing /usr/bin/env', '/usr/bin/env'],
    ['missing /usr/bin/env, opened /opt/bin/env', ''],
    ['missing /usr/bin/nosuch, missing /etc/passwd, missing /proc/cpuinfo, missing /usr/lib', ''],
    ['missing ~/.gitconfig', '~/.gitconfig'],
    ['missing ~/.local/lib/p', '~/.local/lib/p'],
    ['imported ~/job', ''],
    ['missing ~/bin/tool, opened /usr/bin/tool', '~/bin/tool'],
    ['unwritable ~/ref/a.index', '~/ref/a.index'],
  ] as const) {
    assert.equal([withHome.misses(lines)[0], without.misses(lines)[0]], [path, ''], lines)
  }
  const archived = without.notes('listed ~/job/exp')
  assert.match(
    archived[0]!,
    /\.gridnodeignore excludes it; .*move it out .*GRIDNODE_BATCH_CHECK=off$/,
  )
})

t('[MISS-3] a locale counts if the search for it failed and a program depends on it', (ctx) => {
  const { misses } = scene(ctx, Infinity, { hasHome: true })
  const tried = 'missing /usr/lib/locale/locale-archive, missing /usr/lib/locale/C.UTF-8/LC_CTYPE'
  const failed = `${tried}, missing /usr/lib/locale/C/LC_CTYPE`
  assert.equal(misses(`${failed}, opened /usr/bin/sort`)[0], '/usr/lib/locale/C.UTF-8')
  assert.equal(misses(`${failed}, opened /usr/bin/grep, opened ~/job/in`)[0], '')
  assert.equal(misses(`${tried}, opened /usr/bin/sort`)[0], '')
  for (const [script, counts] of [
    ['date', true],
    ['date +%s; grep a in', false],
    ['grep é in', true],
    ['#!/bin/sh\n#SBATCH -t 1\n\nexport LC_ALL=C\ndate', false],
    ['date\nexport LC_ALL=C', true],
  ] as const) {
    const [path] = scene(ctx, Infinity, { hasHome: true, script }).misses(failed)
    assert.equal(path !== '', counts, script)
  }
})

t('[NATIVE-14] with a home, what appeared or changed before the start counts', (ctx) => {
  const script = '[ -f ~/part/other ] || echo head >~/part/other; date >>~/part/other'
  const [withHome, without] = [scene(ctx, 1, { hasHome: true, script }), scene(ctx, 1)]
  for (const [lines, path] of [
    ['opened ~/job/in', '~/job/in'],
    ['missing ~/data/x.csv', '~/data/x.csv'],
    ['missing ~/data, created ~/data, claimed ~/data', '~/data'],
    ['missing ~/data, created ~/data, missing ~/part/other, appended ~/job/in', undefined],
  ] as const) {
    assert.equal(withHome.startedAt(Infinity, lines), path, lines)
    assert.equal(
      [withHome.startedAt(2, lines), without.startedAt(Infinity, lines)],
      [undefined, undefined],
      lines,
    )
  }
})
