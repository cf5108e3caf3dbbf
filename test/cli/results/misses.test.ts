// Tests which of a task's lookups count as files that it lacked.

import { once } from 'node:events'
import { mkdirSync, realpathSync, symlinkSync, writeFileSync } from 'node:fs'
import { createServer, type AddressInfo } from 'node:net'
import { basename, dirname } from 'node:path'
import type { Terminal } from '../../../cli/base/terminal.ts'
import { findMisses, missText } from '../../../cli/results/check/misses/find-misses.ts'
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
  const files = `job/in job/big.h5 job/exp/last.h5 job/.git/HEAD job/slurm-7.out ref/a ref/.netrc data/x.csv part/sent part/other only/.hidden env/conda-meta/history
    tools/run.py tools/notes tools/helper.py env/envs/b/python env/bin/sort env/.condarc bin/tool bin/sort .cache/pip/x .toolrc .lesshst .Rprofile .gitconfig .ssh/id_rsa .cache/hub/model .local/lib/p/m.py .local/lib/q/n.py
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
  const snapshot = {
    epochMs,
    links: [],
    searched: [`${home}/env/bin`, `${home}/bin`, '/usr/bin', `${home}/.local/lib/q`],
    modulePath: [`${home}/.local/lib/q`],
    dataLayers: [`${home}/ref`],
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
  return {
    home,
    job,
    lookups,
    /** Returns the paths that count, which depend on neither the exit code nor a home. */
    misses(lines: string) {
      const other = { ...job.record, snapshot: { ...snapshot, hasHome: true as const } }
      const [first, second] = [
        findMisses(lookups(lines, 0), job),
        findMisses(lookups(lines, 127), { ...job, record: other }),
      ].map((all) => all.map(({ path }) => path.replace(home, '~')).join())
      assert.equal(first, second, lines)
      return first
    },
    notes: (lines: string) => [missText(findMisses(lookups(lines, 0), job), job)],
  }
}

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
    ['created ~/data, listed ~/data', '~/data/x.csv,~/data'],
    ['unwritable ~/data/new', '~/data/new'],
    ['denied ~/job/../data/new', '~/data/new'],
    ['imported ~/tools', '~/tools/helper.py'],
    ['traced /', '/'],
    ['missing ~/data, exhausted /', '/'],
    ['unwritable ~/env/envs/index', '~/env/envs/index'],
    ['unwritable ~/ref/a', '~/ref/a'],
    ['illegal ~/job/in', '~/job/in'],
    ['foreign /keyctl', '/keyctl'],
    ['faulted /5/tmp/a', '/5/tmp/a'],
    ['killed /9/sort', '/9/sort'],
    ['missing ~/.Rprofile', '~/.Rprofile'],
    ['listed ~/job/exp', '~/job/exp/last.h5'],
    ['missing ~/.local/lib/p', '~/.local/lib/p'],
    ['missing ~/env/envs/b', '~/env/envs/b'],
    ['missing ~/.ssh/id_rsa', '~/.ssh/id_rsa'],
    ['missing ~/.gitconfig', '~/.gitconfig'],
    ['created ~/.cache/hub, missing ~/.cache/hub/model', '~/.cache/hub/model,~/.cache/hub'],
    [`created ~/${sources}, missing ~/${sources}/https`, `~/${sources}/https`],
    ['unwritable ~/env/envs/index', '~/env/envs/index'],
    ['unwritable ~/ref/compiled', '~/ref/compiled'],
    ['unwritable ~/.cache/hub/lock', '~/.cache/hub/lock'],
    ['missing /usr/bin/env', '/usr/bin/env'],
    ['missing ~/bin/tool, opened /usr/bin/tool', '~/bin/tool'],
    ['home /var/guest/., missing /var/guest, missing /var/guest/.toolrc', '~/.toolrc'],
    ['home /tmp/., missing /tmp/.toolrc, missing /tmp/data', '~/.toolrc'],
  ] as const) {
    assert.equal(misses(lines), path, lines)
  }
})

t('[MISS-3] a path does not count if it is absent, was sent, or is known to be harmless', (ctx) => {
  const { misses } = scene(ctx)
  for (const lines of [
    'missing ~/nosuch, missing /etc/passwd, missing /tmp, listed /',
    'missing ~/job/in, missing ~/job/./in, missing ~/part/sent',
    'missing ~/empty, created ~/empty',
    'imported ~/job, imported ~/part, listed ~/env/envs',
    'missing /usr/bin/env, opened /opt/bin/env',
    'missing /usr/bin/nosuch, missing /proc/cpuinfo, missing /usr/lib, missing /var/lib/dbus/machine-id',
    'missing ~/.cache/pip/x, missing ~/env/.condarc, unwritable ~/env/.cache',
    'unwritable ~/data/new, written ~/data/new',
    'missing ~/.lesshst, missing ~/.cache, missing ~/env/conda-meta/history',
    `missing ~/.cache/snakemake, missing ~/${sources}, missing ~/${sources}/runtime-cache`,
    'unwritable ~/env/__pycache__, unwritable ~/nosuch/x, denied ~/job/moved',
  ]) {
    assert.equal(misses(lines), '', lines)
  }
  assert.equal(scene(ctx, 1).misses('missing ~/data/x.csv, listed ~/part'), '')
})

t('[MISS-3] a directory of PATH counts if a search would have ended there', (ctx) => {
  const { misses } = scene(ctx)
  for (const [lines, path] of [
    ['missing /usr/bin/nosuch', ''],
    ['missing /usr/bin/tool', '~/bin/tool'],
    ['missing /usr/local/bin/tool, opened /usr/bin/tool', '~/bin/tool'],
    ['missing /usr/local/bin/tool, opened /opt/module/bin/tool', ''],
    ['missing /usr/local/bin/sort, opened /usr/bin/sort', ''],
  ])
    assert.equal(misses(`missing ~/bin, ${lines}`), path, lines)
})

t('[MISS-3] a system program counts if its name leads to another at the host', (ctx) => {
  const { misses, notes } = scene(ctx)
  const own = realpathSync('/usr/bin/awk')
  if (basename(own) === 'awk') ctx.skip('needs awk as a link')
  assert.equal(notes(`opened ${own}, resolved /usr/bin/awk//usr/bin/nawk`), [
    `ran /usr/bin/awk, which is ${basename(own)} here, and another program at the host`,
  ])
  for (const name of [basename(own), `x86_64-linux-gnu-${basename(own)}-99`])
    assert.equal(misses(`resolved /usr/bin/awk//usr/bin/${name}`), '', name)
  assert.equal(misses('resolved /usr/bin/sh//usr/bin/ksh'), '')
})

t('[HOST-1] a link or rename between mounts counts unless the task has copied the file', (ctx) => {
  const { notes, misses } = scene(ctx)
  assert.equal(notes('crossed ~/ref/a/~/job/b'), [
    'could not link or rename ~/ref/a to ~/job/b, which is on another file system there',
  ])
  for (const lines of ['crossed ~/ref/a/~/job/b, written ~/job/b', 'crossed /tmp/a/~/job/b'])
    assert.equal(misses(lines), '', lines)
})

t('a file whose name is not UTF-8 must be renamed', (ctx) => {
  const { home, notes } = scene(ctx)
  writeFileSync(Buffer.from(`${home}/empty/caf\xe9`, 'latin1'), '')
  assert.match(notes('listed ~/empty').join(), /its name is not valid UTF-8, so rename it$/)
})

t('[SUPPLY-9] a file that came too late is not blamed on the host', (ctx) => {
  assert.equal(scene(ctx).notes('faulted /110~/job/in'), ['waited too long for ~/job/in'])
})

t("[HOST-12] the use of an attribute counts for the job's files", (ctx) => {
  const { misses } = scene(ctx)
  assert.equal(misses('attribute ~/job/b'), '~/job/b')
  assert.equal(misses('attribute /tmp/b, attribute ~/job/__pycache__/b'), '')
})

t('[MISS-3] the note names the file, and how to send it unless it is private', (ctx) => {
  const { notes } = scene(ctx)
  assert.equal(notes('missing ~/data/x.csv'), [
    `needed ~/data/x.csv, which was not sent; to send it, add '#GRID --share ~/data/x.csv'`,
  ])
  assert.equal(notes('missing ~/.ssh/id_rsa'), [
    'needed ~/.ssh/id_rsa, which was not sent; it is private',
  ])
  assert.equal(notes('missing ~/.toolrc'), [
    `needed ~/.toolrc, which was not sent; if it has no secret, add '#GRID --share ~/.toolrc'`,
  ])
  assert.equal(notes('missing ~/job/big.h5'), [
    'needed ~/job/big.h5, which was not sent; .gridnodeignore excludes it',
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

t('[MISS-3] a locale counts if the search for it failed', (ctx) => {
  const { misses } = scene(ctx)
  const tried = 'missing /usr/lib/locale/locale-archive, missing /usr/lib/locale/C.UTF-8/LC_CTYPE'
  assert.equal(misses(`${tried}, missing /usr/lib/locale/C/LC_CTYPE`), '/usr/lib/locale/C.UTF-8')
  assert.equal(misses(tried), '')
})

t("[MISS-3] a path that is newer than the snapshot counts only outside the job's files", (ctx) => {
  const { misses } = scene(ctx, 1)
  assert.equal(
    ['missing ~/job/big.h5', 'missing ~/ref/.netrc', 'listed ~/ref'].map(
      (one) => misses(one) !== '',
    ),
    [false, true, true],
  )
})

t(
  "[OUTSIDE-1] a cluster's nodes may have the system services of this machine, but no others",
  async (ctx) => {
    if (process.getuid!() !== 0) ctx.skip('needs root')
    const { job, lookups } = scene(ctx)
    const record = { ...job.record, snapshot: { ...job.record.snapshot, hasHome: true as const } }
    const countAt = (port: number): number =>
      findMisses(lookups(`unanswered /127.0.0.1:${port}`, 0), { ...job, record }).length
    assert.equal(countAt(922), 0)
    await using system = createServer().listen(922, '127.0.0.1')
    await using own = createServer().listen(0, '127.0.0.1')
    await Promise.all([once(system, 'listening'), once(own, 'listening')])
    assert.equal([922, (own.address() as AddressInfo).port].map(countAt), [1, 0])
  },
)

t("[ROOT-5] a write to a hidden directory of the host's account counts", (ctx) => {
  const { misses } = scene(ctx)
  for (const [lines, path] of [
    ['appended /var/guest/.tool/history', '~/.tool/history'],
    ['written /var/guest/.tool/lock, deleted /var/guest/.tool/lock', ''],
    ['written /var/guest/.cache/pip/y, written ~/.tool/own', ''],
  ])
    assert.equal(misses(`home /var/guest/., ${lines}`), path, lines)
})

t('[MISS-3] an unsent directory of PYTHONPATH counts if the task has run Python', (ctx) => {
  const { misses } = scene(ctx)
  assert.equal(misses('missing ~/.local/lib/q'), '')
  assert.equal(misses('missing ~/.local/lib/q, opened /usr/bin/python3.9'), '~/.local/lib/q/n.py')
})

t('[VAR-2] a request that the host has not served counts, but not its own probes', (ctx) => {
  const { home, misses, notes } = scene(ctx)
  for (const name of ['sbatch', 'srun']) writeFileSync(`${home}/bin/${name}`, '')
  for (const [lines, path] of [
    ['missing /.gridnode-refused/squeue', '/.gridnode-refused/squeue'],
    ['missing ~/bin/sbatch', '/.gridnode-refused/sbatch'],
    ['missing ~/bin/srun, needed ~/bin/srun', '/.gridnode-refused/srun'],
    ['missing ~/bin/srun, needed ~/bin/srun, opened /usr/bin/srun', ''],
    ['missing ~/bin/srun, missing ~/bin/qsub', ''],
  ])
    assert.equal(misses(lines!), path, lines)
  assert.equal(notes('missing /.gridnode-refused/sbatch'), [
    'made a request to sbatch that the host does not serve; submitting needs --may-submit',
  ])
})
