// Tests which files a host gets before the start, on use, or never.

import { execFileSync } from 'node:child_process'
import {
  chmodSync,
  chownSync,
  mkdirSync,
  readFileSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { openClient, type SiteClient } from '../../../../cli/base/client.ts'
import type { Context } from '../../../../cli/base/command.ts'
import { ownUmask, setUmask } from '../../../../cli/base/file-modes.ts'
import { findMisses, missText } from '../../../../cli/results/check/misses/find-misses.ts'
import { openedInputs, rememberMisses } from '../../../../cli/results/check/misses/memory.ts'
import { sendMissed } from '../../../../cli/results/check/misses/repair.ts'
import { openRecords } from '../../../../cli/results/records.ts'
import { listShare, selectAgain } from '../../../../cli/submit/share/list-share.ts'
import { openPathRules } from '../../../../cli/submit/share/path-rules.ts'
import type { Lookup } from '../../../../protocol/rules/jobs/data/lookups.ts'
import { manifestOf, packTree } from '../../../../protocol/rules/jobs/manifest.ts'
import { assert, suite, type Context as TestContext } from '../../../harness.ts'
import { sent } from '../../compat/batch/submit-rig.ts'
import { tokenOf } from '../secrets/secret-samples.ts'
import { shareBench } from './share-bench.ts'

const t = suite('classes of inputs')

type Bench = Awaited<ReturnType<typeof shareBench>>

const marker = 'MARKER'
const inJob = (names: string): string[] => names.split(' ').map((name) => `~/job/${name}`)
const filesOf = (names: string, text = 'x') =>
  Object.fromEntries(inJob(names).map((path) => [path, text]))

function useUmask(ctx: TestContext, mask: number): void {
  const earlier = ownUmask()
  setUmask(mask)
  ctx.after(() => setUmask(earlier))
}

/** The job's directory has a private file and a private directory. */
async function privateBench(ctx: TestContext, ...[layout, policy]: Rest) {
  useUmask(ctx, 0o022)
  const own = filesOf(`notes closed/${marker}`, marker)
  const bench = await shareBench(ctx, { ...own, ...layout }, policy)
  // A file that is newer than the snapshot is no miss.
  bench.clock.nowEpochMs = Date.now() + 60_000
  chmodSync(bench.absolute('~/job/notes'), 0o600)
  chmodSync(bench.absolute('~/job/closed'), 0o700)
  return bench
}

type Rest = Parameters<typeof shareBench> extends [unknown, ...infer Others] ? Others : never

function hasLeaked({ rig }: Bench): boolean {
  return rig.node.chunks.values().some((chunk) => Buffer.from(chunk).includes(marker))
}

/** Returns the last job as its agent sees it. */
function lastJob({ rig, absolute, clock }: Bench) {
  const err = { write: async () => undefined }
  const terminal = {
    env: { GRIDNODE_USER: 'alice', ...rig.env },
    cwd: rig.cwd,
    nowEpochMs: () => clock.nowEpochMs ?? 0,
    err,
  }
  const context = { terminal, directory: rig.node.directory } as unknown as Context
  const records = openRecords(context.terminal)
  const record = records.get(rig.job().id)!
  const rules = openPathRules(record.top ?? record.root, context.terminal)
  const job = { record, rules, sent: records.listing(record.job) }
  return {
    context,
    record,
    share: records.rescanOf(record.job)!.share!,
    /** Checks and remembers the record of a run, and returns its misses. */
    report(...lines: readonly string[]) {
      const entries = lines.map((line) => {
        const [kind, path] = absolute(line).split(' ')
        return { kind, path } as Lookup
      })
      const misses = findMisses({ entries, exitCode: 1 }, job)
      const opened = openedInputs(entries, job)
      rememberMisses(context, record.snapshot!.key!, misses, { opened })
      return { misses, text: misses[0] && missText(misses, job) }
    },
  }
}

t(
  '[SUPPLY-1] a host gets the named files, is offered the others, and only sees the private ones',
  async (ctx) => {
    const bench = await privateBench(ctx, {
      ...filesOf('a.bam a.bam.bai in/1 in/key s1.txt other .hidden .venv/lib.py ignored/x'),
      ...filesOf('.git/objects/ab/cd .hg/store', marker),
      '~/job/.gitignore': 'ignored\n',
      '~/job/to-notes': '-> notes',
      '~/job/to-closed': '-> closed',
      '~/job/to-history': '-> .git/objects/ab/cd',
    })
    chmodSync(bench.absolute('~/job/in/key'), 0o640)
    const { classes, tree, err } = await bench.wrap('tool a.bam in s*.txt .')
    assert.equal(classes, {
      named: inJob('a.bam a.bam.bai in/1 s1.txt'),
      offered: inJob('.gitignore .hidden .venv/lib.py ignored/x other'),
      withheld: inJob('.git/objects/ab/cd .hg/store in/key notes to-history to-notes'),
    })
    const { sizeBytes, chunks, withheldBytes, mode, modifiedEpochUs } = tree.find(
      ({ path }) => path === '~/job/notes',
    )!
    const { mtimeNs } = statSync(bench.absolute('~/job/notes'), { bigint: true })
    assert.equal(
      [sizeBytes, chunks, withheldBytes, mode, modifiedEpochUs, hasLeaked(bench), err],
      [0, [], marker.length, 0o600, Number(mtimeNs / 1_000n), false, ''],
    )
    const { share, context } = lastJob(bench)
    const { manifest } = await listShare(
      share,
      selectAgain(share, context.terminal)!,
      context.terminal,
    )
    const again = assert.accepted(packTree(assert.accepted(manifestOf(manifest))))
    assert.equal(again.treeHash, bench.rig.job().body['inputs'])
  },
)

t(
  '[SUPPLY-1] a private entry leaves if it is itself named, and its neighbors do not',
  async (ctx) => {
    const bench = await privateBench(ctx, filesOf('closed/a.py closed/b.py'))
    const first = await bench.wrap('python3 closed/a.py')
    assert.equal(first.classes, {
      named: inJob('closed/a.py'),
      offered: [],
      withheld: inJob('notes'),
    })
    const order = [...bench.rig.node.chunks.values()].map((one) => Buffer.from(one).toString())
    assert.equal([hasLeaked(bench), order.some((text) => text.includes('b.py'))], [false, false])
    assert.equal((await bench.wrap('cat notes')).classes.offered, inJob('notes'))
    chmodSync(bench.absolute('~/job/closed/b.py'), 0o600)
    assert.equal((await bench.wrap('tool closed')).classes.withheld, inJob('closed/b.py notes'))
    for (const [share, withheld] of [
      ['closed', 'notes'],
      ['notes', ''],
      ['.', 'notes'],
    ] as const) {
      bench.rig.env['GRIDNODE_SHARE'] = share
      const { classes } = await bench.wrap('true')
      assert.equal(
        [classes.withheld, classes.offered],
        [withheld ? inJob(withheld) : [], []],
        share,
      )
    }
  },
)

t(
  '[SUPPLY-1] a private file does not leave because of a pattern, a neighbor or a guess',
  async (ctx) => {
    const bench = await privateBench(ctx, {
      ...filesOf('in.csv in.csv.key'),
      '~/job/a.py': 'SKIP = ["./notes"]\n',
    })
    chmodSync(bench.absolute('~/job/in.csv.key'), 0o600)
    for (const [script, withheld] of [
      ['wc -l in.csv', 'in.csv.key notes'],
      ['for f in *; do echo $f; done; rm -f n*', 'in.csv.key notes'],
      ['echo new >notes', 'in.csv.key'],
      ['test -f notes', 'in.csv.key'],
      ['python3 a.py', 'in.csv.key'],
    ] as const) {
      const { classes } = await bench.wrap(script)
      assert.equal(
        [classes.withheld, classes.named.includes('~/job/notes')],
        [inJob(withheld), false],
        script,
      )
    }
  },
)

t('[SUPPLY-1] a link offers nothing of a private directory', async (ctx) => {
  const bench = await privateBench(ctx, {
    '~/papers/open': 'x',
    '~/papers/closed/sub/a': 'x',
    '~/job/to-open': '-> ~/papers/open',
    '~/job/to-sub': '-> ~/papers/closed/sub',
    '~/job/to-file': '-> ~/papers/closed/sub/a',
  })
  chmodSync(bench.absolute('~/papers/closed'), 0o700)
  assert.equal((await bench.wrap('true')).classes.offered, ['~/papers/open'])
})

t('[SUPPLY-1] --in sends no history, and of the current directory no private file', async (ctx) => {
  const bench = await privateBench(ctx, filesOf('a .git/HEAD lib/b lib/.git/HEAD'))
  mkdirSync(bench.absolute('~/job/.git/branches'))
  const sent = (...paths: string[]) =>
    bench.submit('submit', ...paths.flatMap((one) => ['--in', one]), '--', 'true')
  const { files, err } = await sent('.')
  assert.equal(files, inJob('a lib/b'))
  assert.match(err, /not sent, because they are private: .*\/\.git, .*\/notes;/)
  assert.equal((await sent('lib', 'notes')).files, inJob('lib/b notes'))
  assert.equal((await sent('.', '.git')).files, inJob('.git/HEAD a lib/b'))
})

t('[SUPPLY-1] a file that find only lists is not named', async (ctx) => {
  const bench = await privateBench(ctx, filesOf('a.csv in/1 used.csv'))
  for (const script of ['find . ! -name out', "find in; find -name '*s*'"]) {
    assert.equal((await bench.wrap(`${script}; find -name used.csv -exec cat {} +`)).classes, {
      named: inJob('used.csv'),
      offered: inJob('a.csv in/1'),
      withheld: inJob('notes'),
    })
  }
})

t('[SUPPLY-1] a file is not private because of the umask or a default ACL', async (ctx) => {
  const bench = await privateBench(ctx, {})
  const acl = bench.absolute('~/job/acl')
  mkdirSync(acl)
  // user::rwx, group::r-x and other::---, as in acl_ea.h.
  const entries = '02000000' + '01000700ffffffff' + '04000500ffffffff' + '20000000ffffffff'
  const call = `os.setxattr("${acl}", "system.posix_acl_default", bytes.fromhex("${entries}"))`
  execFileSync('python3', ['-c', `import os; ${call}`])
  for (const name of ['usual', 'restricted']) writeFileSync(`${acl}/${name}`, 'x')
  chmodSync(`${acl}/restricted`, 0o600)
  const { offered, withheld } = (await bench.wrap('true')).classes
  assert.equal([offered, withheld], [inJob('acl/usual'), inJob('acl/restricted notes')])
  setUmask(0o077)
  assert.equal((await bench.wrap('true')).classes.withheld, [])
})

t("[SUPPLY-1] another user's file is private unless everyone may read it", async (ctx) => {
  if (process.getuid!() !== 0) ctx.skip('needs root, to give files to other accounts')
  useUmask(ctx, 0o077)
  const bench = await shareBench(ctx, filesOf('group own public'))
  for (const [name, mode] of Object.entries({ group: 0o640, public: 0o644 })) {
    chownSync(bench.absolute(`~/job/${name}`), 4_711, 0)
    chmodSync(bench.absolute(`~/job/${name}`), mode)
  }
  const { tree } = await bench.wrap('true')
  assert.equal(
    tree.map(({ offeredBy, withheldBytes }) => offeredBy ?? `withheld ${withheldBytes}`),
    ['withheld 1', 1, 2],
  )
})

t(
  '[SUPPLY-1] a program is not stopped at the stub of a file that it can do without',
  async (ctx) => {
    const bench = await privateBench(ctx, filesOf('__pycache__/a.pyc .snakemake/metadata/a'))
    chmodSync(bench.absolute('~/job/__pycache__/a.pyc'), 0o600)
    chmodSync(bench.absolute('~/job/.snakemake/metadata/a'), 0o660)
    const { files, classes } = await bench.wrap('true')
    assert.equal([files, classes.withheld], [[], inJob('notes')])
  },
)

t(
  '[SUPPLY-1] git gets neither its packs nor the work tree above the job, unless they are shared',
  async (ctx) => {
    const layout = { '~/job/above': marker, '~/job/run/in': 'x' }
    const bench = await shareBench(ctx, layout, { cwd: '~/job/run' })
    const identity = '-c user.name=a -c user.email=a@b.example'
    const git = (script: string, cwd = bench.absolute('~/job')): string =>
      execFileSync('sh', ['-ec', script], { cwd, encoding: 'utf8' })
    git(`git init -q --template=; git add .; git ${identity} commit -qm a; git gc -q`)
    const { classes } = await bench.wrap('git rev-parse --short HEAD')
    assert.equal(
      [classes.named, classes.withheld.map((path) => path.replace(/-\w{40,}/, ''))],
      [[], inJob('.git/objects/pack/pack.pack above')],
    )
    assert.ok(!hasLeaked(bench) && classes.offered.includes('~/job/.git/HEAD'))
    // A copy without the private files gives the same answer.
    const copy = ctx.tmp()
    git(`cp -a . ${copy}`)
    git(`rm ${classes.withheld.map((path) => path.slice('~/job/'.length)).join(' ')}`, copy)
    assert.equal(git('git rev-parse HEAD', copy), git('git rev-parse HEAD'))
    const { report } = lastJob(bench)
    assert.match(
      report(`withheld ${classes.withheld[0]}`).text!,
      /because it is version history; to send it, add '#GRID --share \.\.\/\.git'$/,
    )
    assert.match(report('withheld ~/job/above').text!, "add '#GRID --share ~/job'")
    bench.rig.env['GRIDNODE_SHARE'] = '../.git'
    for (const script of ['git describe', 'tool']) {
      const { named } = (await bench.wrap(script)).classes
      assert.ok(named.includes(classes.withheld[0]!), script)
    }
  },
)

function submitWith(bench: Awaited<ReturnType<typeof privateBench>>, lines: string) {
  writeFileSync(bench.absolute('@/job.sh'), `#!/bin/sh\n${lines}\n`)
  return bench.submit('sbatch', '@/job.sh')
}

t('[SUPPLY-1] a job without a record gets only what it names or declares', async (ctx) => {
  const bench = await privateBench(ctx, {
    ...filesOf('a b in/1 out/old .git/HEAD'),
    '~/data/linked': 'x',
    '~/data/unused': 'x',
    '~/job/in/2': '-> ~/data/linked',
    '~/job/unused': '-> ~/data/unused',
  })
  bench.rig.env['GRIDNODE_BATCH_CHECK'] = 'off'
  const none = { offered: [], withheld: [] }
  for (const option of ['', '#GRID --no-share']) {
    writeFileSync(bench.absolute('@/job.sh'), `#!/bin/sh\n${option}\ntool a in >out/new\n`)
    const refused = await bench.call('sbatch', '@/job.sh')
    assert.equal([refused.code, refused.err.includes("'#GRID --share .'")], [1, true], refused.err)
  }
  const { classes } = await submitWith(bench, '#GRID --in a\ntool in >out/new')
  assert.equal(classes, { named: ['~/data/linked', ...inJob('a in/1')], ...none })
  const git = await submitWith(bench, '#GRID --in a\ngit status')
  assert.equal(git.place, 'home')
  assert.match(git.err, '~/job/.git is not sent, because it is version history; add --share')
  bench.rig.node.chunks.clear()
  bench.rig.env['GRIDNODE_SHARE'] = '.'
  const shared = await bench.wrap('true')
  const named = ['~/data/linked', '~/data/unused', ...inJob('a b in/1 out/old')]
  assert.equal([shared.classes, hasLeaked(bench)], [{ named, ...none }, false])
  assert.match(shared.err, '~/job/notes is not sent: its permissions make it private')
})

t('[SUPPLY-1] a job that can run only at its home gets all of its files', async (ctx) => {
  const bench = await privateBench(ctx, { '~/job/home.sh': '#!/bin/sh\n#GRID --place home\n' })
  for (const { place, classes } of [
    await bench.submit('sbatch', 'home.sh'),
    await bench.wrap('cat ~daemon/a'),
  ])
    assert.equal(
      classes,
      { named: inJob(`closed/${marker} home.sh notes`), offered: [], withheld: [] },
      String(place),
    )
})

t('an ignore file above the job narrows what is sent, and never widens it', async (ctx) => {
  const layout = { '~/.gridnodeignore': '*.key\n', '~/tax': marker, ...filesOf('a a.key b') }
  const bench = await shareBench(ctx, { ...layout, '~/job/.gridnodeignore': 'b\n' })
  assert.equal((await bench.wrap('true')).files, inJob('.gridnodeignore a'))
  const atHome = await shareBench(ctx, layout, { cwd: '~/' })
  assert.equal([(await atHome.wrap('true')).files, hasLeaked(bench)], [[], false])
})

/** The directory has 50 GiB in sparse files. */
async function largeBench(ctx: TestContext) {
  const large = Array.from({ length: 50 }, (_, at) => `results/${at}.h5`).join(' ')
  const many = Array.from({ length: 2_100 }, (_, at) => `many/${at}`).join(' ')
  const layout = filesOf(`in results/small medium ${large} ${many}`)
  const bench = await privateBench(ctx, layout, { inPlace: true })
  for (const path of inJob(large)) truncateSync(bench.absolute(path), 2 ** 30)
  truncateSync(bench.absolute('~/job/medium'), 9 * 2 ** 20)
  return bench
}

t('[SUPPLY-1] a job leaves from a large directory without reading it', async (ctx) => {
  const bench = await largeBench(ctx)
  const readBytes = (): number => Number(/\d+/.exec(readFileSync('/proc/self/io', 'utf8'))![0])
  const before = readBytes()
  const { place, classes, err } = await bench.wrap('cat in')
  assert.ok(readBytes() - before < 2 ** 30)
  assert.equal(
    [place, classes.named, classes.offered.length, classes.withheld.length],
    ['anywhere', inJob('in'), 2_101, 52],
  )
  assert.ok(classes.offered.includes('~/job/results/small'))
  assert.match(err, /too large to send, except for the files that the job names: (medium, results)/)
  bench.rig.env['GRIDNODE_BATCH_CHECK'] = 'off'
  assert.equal((await bench.wrap('cat in')).place, 'home')
  assert.equal((await submitWith(bench, '#GRID --in in\ncat in')).files, inJob('in'))
})

t(
  '[SUPPLY-9] a missed large file is sent with the next job, and a private one keeps it at home',
  async (ctx) => {
    const bench = await largeBench(ctx)
    await bench.wrap('tool')
    assert.match(
      lastJob(bench).report('withheld ~/job/medium').text!,
      "needed ~/job/medium, which was not sent because it is too large; to send it, add '#GRID --share ~/job/medium'",
    )
    const next = await bench.wrap('tool')
    assert.equal([next.place, next.classes.named], ['anywhere', inJob('medium')])
    const { report } = lastJob(bench)
    assert.match(report('withheld ~/job/notes').text!, 'its permissions make it private')
    assert.equal(report(`missing ~/job/closed/${marker}`).misses.length, 1)
    const { err } = await bench.call('sbatch', '--wrap', 'tool')
    assert.match(err, 'an earlier job of this script needed ~/job/notes')
    assert.ok(!hasLeaked(bench))
  },
)

t('[SUPPLY-9] the files beside a missed one are offered, as far as they fit', async (ctx) => {
  const bench = await privateBench(ctx, filesOf('1.h5 2.h5 3.h5 10.h5 4.nc'), { inPlace: true })
  for (const name of inJob('1.h5 2.h5 3.h5 10.h5 4.nc'))
    truncateSync(bench.absolute(name), 9 * 2 ** 20)
  bench.rig.env['GRIDNODE_SHARE_BYTES'] = '40MiB'
  await bench.wrap('tool')
  lastJob(bench).report('withheld ~/job/1.h5')
  const { named, offered } = (await bench.wrap('tool')).classes
  assert.equal([named, offered], [inJob('1.h5'), inJob('2.h5')])
})

t('[SUPPLY-9] a repair adds a large file, but never a private one', async (ctx) => {
  const bench = await largeBench(ctx)
  await bench.wrap('tool')
  const { context, record, report } = lastJob(bench)
  const client = () => openClient(context.directory) as SiteClient
  const repair = async (line: string) => {
    const { misses } = report(line)
    const lack = { misses, missesWith: () => misses, repaired: undefined, outputs: [] }
    return sendMissed({ ...context, client }, record, lack)
  }
  assert.equal(await repair('withheld ~/job/notes'), undefined)
  const given = await repair('withheld ~/job/medium')
  assert.equal(given?.files.filter(([, digest]) => digest === 'withheld').length, 51)
  assert.ok(!hasLeaked(bench))
})

t(
  '[SUPPLY-1] the offered files that a run has opened or waited for are named next time',
  async (ctx) => {
    const bench = await privateBench(ctx, filesOf('a b c'))
    await bench.wrap('tool')
    const slow = bench.absolute('~/job/b')
    lastJob(bench).report('opened ~/job/a', `faulted /110${slow}`, 'opened ~/job/notes')
    assert.equal((await bench.wrap('tool')).classes, {
      named: inJob('a b'),
      offered: inJob('c'),
      withheld: inJob('notes'),
    })
  },
)

t("[SUPPLY-10] git's settings travel without their credentials", async (ctx) => {
  const token = tokenOf('ghp_', 36)
  const settings =
    `[user]\n\tname = Ada\n[url "https://${token}@x.example/"]\n\tinsteadOf = y\n` +
    `[sendemail]\n\tsmtpPass = winter\\\nsummer\n\tfrom = b\n[core]\n\tabbrev = 12\n`
  const bench = await shareBench(ctx, { '~/.gitconfig': settings, '~/job/.git/HEAD': 'x' })
  await bench.wrap('git status')
  const [, text] = Object.entries(sent(bench.rig)).find(([path]) => path.endsWith('config'))!
  const list = execFileSync('git', ['config', '-f', '-', '-l'], { input: text, encoding: 'utf8' })
  assert.equal(
    [list, text.length],
    ['user.name=Ada\nsendemail.from=b\ncore.abbrev=12\n', settings.length],
  )
  assert.equal((await bench.wrap('git status; cat ~/.gitconfig')).place, 'home')
})
