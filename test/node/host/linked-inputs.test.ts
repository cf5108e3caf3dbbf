// Tests that real programs cannot distinguish linked inputs from private files, which are the oracle.

import { execFileSync, spawnSync } from 'node:child_process'
import * as fs from 'node:fs'
import { dirname } from 'node:path'
import { gzipSync } from 'node:zlib'
import { installRecorder, recorderPrefix } from '../../../node/host/lookups/recorder.ts'
import {
  copyInputs,
  copyLinkedName,
  linkConflictName,
  linkedListName,
} from '../../../node/scheduler/processes/input-check.ts'
import { assert, suite, type Context } from '../../harness.ts'

const t = suite('linked inputs')

const account = 54_321
const text = 'b\na\n'.repeat(5_000)
const inputs: Record<string, readonly [mode: number, content: string | Buffer]> = {
  f: [0o644, text],
  g: [0o640, `g${text}`],
  'z.gz': [0o664, gzipSync(text)],
  tool: [0o755, fs.readFileSync('/bin/dash')],
  'd/read only\n': [0o444, text],
  'sealed/f': [0o644, text],
  '.gridnode-roots/mnt/f': [0o644, text],
}
/** The ids of the task and of the cached files. */
const identities = { other: [account, 0], owner: [account, account], root: [0, 0] } as const

interface Setup {
  readonly who?: keyof typeof identities
  readonly isPlain?: boolean
  /** Shell code that changes the files before they are linked. */
  readonly prepare?: string
}

async function stage(ctx: Context, { who = 'other', isPlain, prepare }: Setup = {}) {
  if (process.getuid!() !== 0) ctx.skip('needs root')
  const top = fs.mkdtempSync('/tmp/gridnode-linked-')
  ctx.after(() => fs.rmSync(top, { recursive: true }))
  const [cwd, [uid, owner]] = [`${top}/job`, identities[who]]
  await installRecorder(cwd)
  for (const [path, [mode, content]] of Object.entries(inputs)) {
    fs.mkdirSync(dirname(`${cwd}/${path}`), { recursive: true })
    fs.writeFileSync(`${cwd}/${path}`, content)
    fs.chmodSync(`${cwd}/${path}`, mode)
  }
  const setup = `${prepare ?? ':'}; chmod 555 sealed; chown -R ${uid}:${uid} ..
    find . -exec touch -d @1500000000.012345678 {} +`
  execFileSync('sh', ['-ec', setup], { cwd })
  const paths = isPlain ? [] : Object.keys(inputs)
  for (const [at, path] of paths.entries()) {
    const cached = `${top}/${at}`
    fs.linkSync(`${cwd}/${path}`, cached)
    const { mode, ino, size } = fs.statSync(cached)
    const entry = `${(mode & 0o777).toString(8)} 1500000000.012345678 ${ino} ${size} ${path}\0`
    fs.appendFileSync(`${cwd}/.gridnode/${linkedListName}`, entry)
    fs.chownSync(cached, owner, owner)
    fs.utimesSync(cached, 1_700_000_000, 1_700_000_000)
    if (who !== 'owner') fs.chmodSync(cached, (mode & 0o111) | 0o444)
  }
  const cache = () =>
    paths.map((_, at) => {
      const { mode, gid, mtimeMs } = fs.statSync(`${top}/${at}`)
      return [mode, gid, mtimeMs, fs.readFileSync(`${top}/${at}`, 'latin1')].join()
    })
  const before = cache()
  const view = 'bwrap --dev-bind / / --bind . /srv --bind .gridnode-roots/mnt /mnt --chdir /srv'
  const shell = (script: string, ...args: string[]) => {
    const env = { PATH: '/usr/bin:/bin', GRIDNODE_RECORD_LOOKUPS: '1' }
    const { stdout, status } = spawnSync('sh', ['-c', `exec 2>&1; ${script}`, 'sh', ...args], {
      cwd,
      env,
      uid,
      gid: uid,
      encoding: 'utf8',
      timeout: 50_000,
    })
    assert.ok(String(cache()) === String(before), `the cache has changed: ${script} ${args[0]}`)
    return `${stdout}exit ${status}`
  }
  const inView = (script: string, ...args: string[]) =>
    shell(`${view} sh -c "$@"`, script, 'sh', ...args)
  return {
    shell,
    inView,
    run: (script: string, prefix = '') =>
      inView(`${prefix} ${recorderPrefix.join(' ')} /bin/bash --norc -ec "$1"`, script),
    unlinked: () => paths.filter((_, at) => fs.statSync(`${top}/${at}`).nlink === 1).join(' '),
    hasConflict: () => fs.existsSync(`${cwd}/.gridnode/${linkConflictName}`),
    record: () =>
      fs
        .readFileSync(`${cwd}/.gridnode/lookups`, 'utf8')
        .split('\n')
        .filter((line) => /^incomplete| \/(srv|mnt)\/(f|g|sealed\/f|.*gridnode.*)$/.test(line))
        .toSorted(),
  }
}

const listing = `
  find * /mnt \\( -newermt 2026-01-01 -printf '%p %M %n %U %G\\n' \\) -o -printf '%p %M %n %U %G %T@\\n' | sort
  find * /mnt -type f -exec cksum {} + | sort`
const python = (code: string) => `python3 -SI - <<'END'\nimport os\n${code}\nEND`

async function compare(ctx: Context, script: string, unlinked: string, setup: Setup) {
  const [plain, linked] = [await stage(ctx, { ...setup, isPlain: true }), await stage(ctx, setup)]
  const expected = plain.run(script + listing)
  assert.ok(expected.endsWith('exit 0'), expected)
  assert.equal(linked.run(script + listing), expected, script)
  assert.equal([linked.unlinked(), linked.hasConflict()], [unlinked, false], script)
  assert.equal(linked.record(), plain.record(), script)
}

/** Each script has the inputs that are no longer linked afterward. */
const readers = {
  'gunzip z.gz; xz f; bzip2 g': 'f g z.gz',
  'tar cf t f g tool d; cp -p f c; cp -a d e; rsync -a g sealed r; sed -i s/a/c/ f': 'f',
  'touch -d 2020-01-01 o; echo "o: f; false" | make -f -; ./tool -c "stat -c %a.%h.%u.%Y - <g"': '',
  'test -w f; test -x tool; test -x f || echo no; test -w d/r* || echo no; test -O f': '',
  'chmod -R u+w f g sealed; chown -R "$(id -u):$(id -g)" *; mv f d; cat /dev/stdin <g >c': '',
  'exec 3<f; flock -s 3; rm f; stat -Lc %h.%a /dev/fd/3; dd if=g of=c iflag=noatime status=none':
    'f',
  'unshare -r stat -c %u.%g f; (set -C; true >f) || echo no': '',
  [python(`import shutil
shutil.copy2('f', 'c'); shutil.copytree('d', 'e'); shutil.move('/mnt/f', 'm')`)]: '',
  [python(`import threading
one = threading.Thread(target=lambda: os.dup2(os.open('f', 0), 9)); one.start(); one.join()
print(os.fstat(9)[3:7]); os.fchmod(9, 0o644); os.fchown(9, -1, os.getgid())`)]: '',
}
const writers = {
  'echo x >>f; echo y >g; echo z 1<>sealed/f; chmod 500 /mnt; echo >>/mnt/f':
    'f g sealed/f .gridnode-roots/mnt/f',
  'ln -s f s; echo x >>s; mv g d/h; mv d e; truncate -s 9 e/h': 'f g',
  'chmod 600 f; touch -d 2001-01-01 g; touch -ah z.gz; ln tool l; echo >>l': 'f g z.gz tool',
  'sort -o f f; cat g >c; cp f g; flock z.gz true; ./tool -c :; echo >>tool': 'f g z.gz tool',
  'for i in 1 2 3 4; do (for j in {1..200}; do [ -e g ]; done; echo x >>f) & done; wait': 'f',
  'bwrap --dev-bind / / --bind . /opt --ro-bind . /media sh -c "echo >>/media/g; echo >>/opt/f"':
    'f',
  [python(`os.truncate('f', 5); os.setxattr('g', 'user.a', b'1', follow_symlinks=False)
os.chmod('z.gz', 0o600, follow_symlinks=False)
open('/dev/fd/%d' % os.open('tool', os.O_PATH), 'a').write('x')`)]: 'f g z.gz tool',
}

for (const setup of [{}, { who: 'owner' }, { who: 'root' }] as const) {
  const name = JSON.stringify(setup)
  t(`[PRIVATE-3] readers see a private file, and copy nothing: ${name}`, async (ctx) => {
    for (const [script, gone] of Object.entries(readers)) await compare(ctx, script, gone, setup)
  })
  t(`[PRIVATE-1] [PRIVATE-2] writers get a copy: ${name}`, async (ctx) => {
    for (const [script, gone] of Object.entries(writers)) await compare(ctx, script, gone, setup)
  })
}

t(
  '[PRIVATE-2] a database is updated, holes stay, and a forbidden write copies nothing',
  async (ctx) => {
    const sql = (query: string) =>
      python(`import sqlite3; sqlite3.connect('f').executescript('${query}')`)
    const prepare = `true >f; ${sql('create table t(a)')}\ntruncate -s 8M g; echo >>g; truncate -s 9M g`
    const script = `${sql('insert into t values(1)')}
    echo >>g; [ $(stat -c %b g) -lt 1000 ]; echo >d/r* || echo no`
    await compare(ctx, script, 'f g', { prepare })
  },
)

t('[PRIVATE-3] a link can be opened at the end of the stack', async (ctx) => {
  const prepare = `cc -w -o deep -include sys/stat.h -include fcntl.h -include unistd.h -include sys/wait.h -xc - <<END
    int main() {
      struct stat status;
      int code = close(open("deep", 0));
      for (int depth = 0; depth < 4096 && !code; depth += 128) {
        if (fork()) { wait(&code); continue; }
        *(volatile char *)__builtin_alloca(1000000 + depth) = 0;
        return fstat(open("f", 0), &status) || status.st_nlink != 1;
      }
      return code != 0;
    }\nEND\n:`
  await compare(ctx, './deep', '', { prepare })
})

/** Defines `task` and `step`, whose recorders are independent, as on different nodes. */
const launchers = `mkfifo p q
  task() { sh .gridnode/record --task - /bin/sh -ec "$1"; }
  step() { unshare -c sh .gridnode/record --step /bin/sh -ec "$1"; }\n`

t('[PRIVATE-3] the change time ignores the links of other tasks', async (ctx) => {
  const { inView } = await stage(ctx, { who: 'owner' })
  const script = `task 'stat -c %z.%h f >a'; ln f l; step 'stat -c %z.%h f >b'; cmp a b`
  assert.equal(inView(launchers + script), 'exit 0')
})

t('[PRIVATE-4] steps that read and then append share one copy', async (ctx) => {
  const { inView, hasConflict } = await stage(ctx)
  const script = `task 'mv f h; cat h >c; echo >p; read x <q' & read x <p
    (for i in 1 2 3 4 5 6; do step 'for f in h sealed/f /mnt/f; do cat $f >c; echo x >>$f; done' & done; wait)
    echo >q; wait; grep -hc x h sealed/f /mnt/f; stat -c %a.%Y sealed; ls -A /mnt`
  assert.equal(inView(launchers + script), '6\n6\n6\n555.1500000000\nf\nexit 0')
  assert.ok(!hasConflict())
})

const conflicts = {
  'an open descriptor': `task 'exec 3<f; echo >>/dev/fd/3'`,
  'a mapping': `task './tool -c "chmod 700 tool; exit"'`,
  'a reader in another step': `task 'exec 3<f; echo >p; read x <q' & read x <p
    trap 'echo >q' EXIT; step 'echo >f'`,
  fchmod: `task 'python3 -c "import os; os.fchmod(0, 0)" <f'`,
  futimens: `task 'touch - 1<f'`,
  'a deleted link': `task 'exec 3<f; rm f; echo >/dev/fd/3'`,
  'an exclusive lock': `task 'flock 3 3<f'`,
  'a failed copy': `ulimit -f 16; task 'echo 1<>f'`,
  'a damaged list': `sed -zi 's/ .*//' .gridnode/${linkedListName}; task :`,
  'an untraced step': `task :; chmod 0 .gridnode/recorder; step 'echo >f'`,
  'an untraced process after a rename': `task 'mv f h; [ -e .gridnode/lookups-bypassed ] || :'`,
}
for (const [name, script] of Object.entries(conflicts))
  t(`[PRIVATE-5] ${name} is a conflict`, async (ctx) => {
    const { inView, hasConflict, shell } = await stage(ctx, { who: 'owner' })
    const output = inView(launchers + script)
    assert.ok(hasConflict() && !output.endsWith('exit 0'), output)
    assert.equal(shell('find . -name ".gridnode-copy*"'), 'exit 0')
  })

t('[PRIVATE-6] a task that is not traced gets copies, also if it is requeued', async (ctx) => {
  const script = `echo x >>f; [ ! -e g ] || mv g h; ${listing}`
  const prepare = 'seq 100000 >sealed/f'
  const plain = await stage(ctx, { prepare, isPlain: true })
  const expected = [plain.run(script), plain.run(script)]
  const list = `.gridnode/${linkedListName}`
  const request = `.gridnode/${copyLinkedName}`
  for (const [before, prefix] of [
    [`echo >${request}; (ulimit -f 500; ${copyInputs()}) && exit 1; ${copyInputs()}`],
    ['chmod 0 .gridnode/recorder'],
    [':', 'strace -fo /dev/null -e trace=none'],
    [`sed -zi 's/012345678 /&9/' ${list}`],
    [`echo >${request}; ${copyInputs()} && [ ! -e ${request} ]`],
  ]) {
    const { shell, run, unlinked, hasConflict } = await stage(ctx, { prepare })
    assert.equal(shell(before!), 'exit 0')
    assert.equal([run(script, prefix), run(script, prefix)], expected, before)
    assert.equal([unlinked(), hasConflict()], [Object.keys(inputs).join(' '), false])
  }
  const { shell } = await stage(ctx)
  assert.equal(shell(`echo 1 >${request}; rm -f g; ${copyInputs()} || cat ${request}`), '1\nexit 0')
})

t('[PRIVATE-6] all links are copied when the record becomes incomplete', async (ctx) => {
  const script = 'cat f >>g; [ ! -e .gridnode/lookups-bypassed ]'
  await compare(ctx, script, Object.keys(inputs).join(' '), {})
})
