// Tests that a recorded task behaves as at its home, or that its record shows that it did not.

import { spawnSync } from 'node:child_process'
import { chmodSync, chownSync, copyFileSync, realpathSync } from 'node:fs'
import { spoiledRun, spoilerOf } from '../../../node/host/collect/spoiled-run.ts'
import { ownerFiles } from '../../../node/host/environment/account-files.ts'
import { openWaivers } from '../../../node/host/lookups/waivers.ts'
import { dayMs } from '../../../protocol/base/units.ts'
import { taskKey } from '../../../protocol/machine/model/tables.ts'
import { assert, suite } from '../../harness.ts'
import { compiled, named, run, start, withMounts } from './recorded-task.ts'

const t = suite('the equivalence of a recorded task')

const readOnly = (path: string) => `mount --bind ${path} ${path}; mount -o remount,bind,ro ${path}`

t('[HOST-1] a link and a rename work between two mounts of one file system', async (ctx) => {
  const { out, lines } = await run(
    ctx,
    `ln data/a linked; stat -c %h data/a; mkdir made
    python3 -c 'import os; os.replace("part", "results/final"); os.rename("made", "data/made")'
    ln data/a results/final 2>&1 | grep -o exists; mv data/a results/none/; echo data/* results/*`,
    {
      files: named('data/a part results/old'),
      within: withMounts(
        ctx,
        'mkdir ../real; mount --bind . ../real; mount --bind data data; mount --bind results results',
      ),
    },
  )
  assert.equal(await out, '2\nexists\ndata/a data/made results/final results/old\n')
  assert.equal(await lines(/deleted/), ['deleted /job/part', 'deleted /job/made'])
})

t('[HOST-1] a read-only mount stays so, and the record has the refusal', async (ctx) => {
  const { out, lines, cwd } = await run(
    ctx,
    `ln ref/a linked; ln file other; perl -e 'rename "ref/a", "taken"'; echo * ref/*`,
    {
      files: named('ref/a file'),
      within: withMounts(ctx, `${readOnly('ref')}; mount --bind ref/a file`),
    },
  )
  assert.equal(await out, 'file ref ref/a\n')
  assert.equal(await lines(/crossed/), [
    `crossed /job/ref/a/${cwd}/linked`,
    `crossed /job/file/${cwd}/other`,
    `crossed /job/ref/a/${cwd}/taken`,
  ])
})

t('[HOST-2] git accepts a shallow clone among the inputs', async (ctx) => {
  const commit = 'git -C full -c user.name=a -c user.email=a@a commit -qm a --allow-empty'
  const prepare = `git init -q full; ${commit}; ${commit}; git clone -q --depth 1 "file://$PWD/full" part
    touch -d @1000000000 part/.git/shallow; exec "$@"`
  const within = ['sh', '-ec', prepare, 'sh']
  await run(ctx, 'git -C part fetch --deepen 1', { files: { '.gridnode-order': '$PWD\0' }, within })
})

t('[HOST-2] an input has the change time of its home until the task changes it', async (ctx) => {
  const order = ['$PWD', '/$PWD', '3000000000000000000/a', '2000000000000001002/b', ''].join('\0')
  const { out } = await run(
    ctx,
    `stat -c %Z a b c; find b -printf '%C@\\n'
    python3 -c 'import os; print(os.stat("b").st_ctime_ns, os.stat("a").st_size)'
    echo >>a; chmod 600 b; find a b -newerct tomorrow; stat -c %Z b | grep -c ^2000000000 || :`,
    {
      files: { ...named('a b c'), '.gridnode-order': order },
      within: ['sh', '-c', 'touch -d @1000000000 a b c; exec "$@"', 'sh'],
    },
  )
  assert.equal(
    await out,
    '3000000000\n2000000000\n1000000000\n2000000000.0000010020\n2000000000000001002 2\n0\n',
  )
})

t(
  '[HOST-22] an entry of a data layer has its listed status, also through a descriptor',
  async (ctx) => {
    const entries = ['3000000000000000000 300600 1000000000000000007/a', '5 1100744 6/b']
    const { out, lines } = await run(
      ctx,
      `stat -c '%a %.9Y %Z' ref/a; stat -c '%a %.9Y' - <ref/a; perl -le 'print -o "ref/a"'
    python3 -c 'import os; print(oct(os.fstat(os.open("ref/a", 0)).st_mode))'
    [ -x ref/b ] || ref/b 2>&1 | grep -o denied; [ -x ref/c ] && stat -c %a ref/c
    mv ref old; mkdir ref; umask 22; echo >ref/a; stat -c %a ref/a`,
      {
        files: {
          ...named('ref/a ref/b ref/c'),
          '.gridnode-order': ['//./ref', ...entries, ''].join('\0'),
        },
      },
    )
    assert.equal((await out).split('\n'), [
      '600 1000000000.000000007 3000000000',
      '600 1000000000.000000007',
      ...'1 0o100600 denied 755 644 '.split(' '),
    ])
    assert.equal(await lines(/incomplete/), [])
  },
)

/** The task's directory has 1 MiB, and is copied out when the task has ended. */
const smallDisk = (first = ':') => [
  ...'unshare -rm sh -c'.split(' '),
  `mkdir ../small; mount -t tmpfs -o size=1m none ../small; cp -a . ../small; cd ../small; ${first}
  "$@"; code=$?; rm -rf ../job/.gridnode; cp -a .gridnode ../job; exit $code`,
  'sh',
]

t('[HOST-3] the record shows a full disk, also if the task has freed it again', async (ctx) => {
  withMounts(ctx, '')
  const fill = 'head -c 2M /dev/zero >large 2>/dev/null || :'
  const ignoring = `python3 -c 'import os
fd = os.open("large", os.O_WRONLY | os.O_CREAT); os.write(fd, bytes(2 << 20)); os.unlink("large")'`
  for (const [script, isFull, first] of [
    ['head -c 700k /dev/zero >large; rm large', false],
    [fill, true],
    [`${fill}; true >large`, true],
    [ignoring, true],
    ['fallocate -l 2M large || :', true],
    ['rm large', true, fill],
    ...[1, 2, 3].map((pages) => [':', true, `${fill}; truncate -s -${4 * pages}k large`] as const),
  ] as const) {
    const { lines } = await run(ctx, script, { within: smallDisk(first) })
    assert.equal(await lines(/exhausted/), isFull ? ['exhausted /'] : [], script)
  }
})

t('[HOST-4] an ignored signal interrupts no call, and a handled one does', async (ctx) => {
  if (process.arch !== 'x64') ctx.skip('only for x86-64')
  const source = compiled(
    `int id = semget(IPC_PRIVATE, 1, 0600), parent = getpid(), poll = epoll_create1(0);
    struct epoll_event event;
    void handle(int signal) {}
    if (!fork()) {
      for (int sent = 0; sent < 20; sent++) kill(parent, SIGCHLD), usleep(1000);
      semop(id, &(struct sembuf){0, 1, 0}, 1);
      while (semctl(id, 0, GETVAL) >= 0) kill(parent, SIGWINCH), usleep(1000);
      return 0;
    }
    printf("%d ", semop(id, &(struct sembuf){0, -1, 0}, 1));
    signal(SIGWINCH, handle);
    printf("%d", epoll_wait(poll, &event, 1, -1));
    semctl(id, 0, IPC_RMID);`,
    'signal stdio sys/epoll sys/sem unistd',
  )
  const { out } = await run(ctx, 'cc main.c && ./a.out', { files: { 'main.c': source } })
  assert.equal(await out, '0 -1')
})

t('[HOST-5] the record has each refused write, and each test of one', async (ctx) => {
  const opens = (name: string, code: number) =>
    `perl -e 'open F, "+<", "ref/${name}" or open F, "ref/${name}"; exit ${code}'`
  const { lines } = await run(
    ctx,
    `echo >ref/a; rm ref/b; [ -w ref/c ]; ${opens('d', 0)}; ${opens('e', 1)}; perl -e 'use filetest "access"; -w "ref/f"'`,
    {
      files: named('ref/a ref/b ref/c ref/d ref/e ref/f'),
      within: withMounts(ctx, readOnly('ref')),
    },
  )
  assert.equal((await lines(/unwritable/)).map((line) => line.at(-1)).join(''), 'abcdef')
})

t('[HOST-6] an obstructed task is stopped only if it runs again', async (ctx) => {
  const files = { 'main.c': compiled('ptrace(PTRACE_TRACEME);', 'sys/ptrace') }
  const codeWith = async (options: string) =>
    await (
      await start(ctx, 'cc main.c && ./a.out; :', { files, options })
    ).code
  assert.equal([await codeWith('1'), await codeWith('1,stops')], [0, 'SIGKILL'])
})

t(
  '[HOST-6] [VAR-6] a setuid program is obstructed, unless a declared job would give it no privileges',
  async (ctx) => {
    if (process.getuid!() !== 0) ctx.skip('needs root')
    const program = `${ctx.tmp()}/id`
    copyFileSync('/usr/bin/id', program)
    chownSync(program, 65_534, 0)
    chmodSync(program, 0o4755)
    if (spawnSync(program, ['-u']).stdout.toString() === '0\n')
      ctx.skip('setuid has no effect here')
    const noted = async (within: string[], options = '1') =>
      (await (await run(ctx, program, { within, options })).entries()).filter(
        ({ kind }) => kind === 'traced',
      )
    assert.equal(await noted([]), [{ kind: 'traced', path: program }])
    assert.equal(await noted(['setpriv', '--no-new-privs']), [])
    const nosuid = `mount --bind ${program} ${program}; mount -o remount,bind,nosuid ${program}`
    const view = [...withMounts(ctx, nosuid), 'setpriv', '--no-new-privs']
    // The program's owner is not mapped, and so appears to be the task's user.
    const asNobody = [...view, 'unshare', '--map-user=65534', '--map-group=65534']
    for (const within of [view, asNobody])
      assert.equal(await noted(within, '1,required'), [{ kind: 'traced', path: program }])
  },
)

t('[HOST-6] the record tells the host what has spoiled a run', () => {
  const of = (lines: string, limitMs = Infinity) =>
    spoilerOf(Buffer.from(`full /\n${lines}`), limitMs)
  assert.equal(
    [of('opened /traced /\ncost /9000\n'), of('traced /\n'), of('traced /\nexhausted /\n')],
    [undefined, 'recorder', 'space'],
  )
  assert.equal(of('withheld /job/diary\n'), 'file')
  assert.equal([of('cost /2999\n', 60_000), of('cost /3000\n', 60_000)], [undefined, 'recorder'])
})

t('[HOST-3] a guest without a record that fails on a full disk has a spoiled run', async () => {
  const of = (exit_code: number, fault?: string) => {
    const run = { how: 'exited', exit_code, core_s: 1, gib_s: 1 }
    const parts = {
      loop: { tables: new Map([['hostTasks', new Map([[taskKey('t' as never, 0), run]])]]) },
      waivers: { grant: () => true },
      jobsSpace: { check: async () => ({ fault }) },
    }
    const work = { tranche: { id: 't', home: 'a.example' }, document: {} }
    return spoiledRun(parts as never, work as never, { task: 0, record: undefined })
  }
  assert.equal(await Promise.all([of(1, 'full'), of(0, 'full'), of(1)]), [
    { spoiled: { by: 'space', isFree: true } },
    {},
    {},
  ])
})

t('[HOST-7] free runs are limited for each user and each home, for a day', () => {
  let nowMs = 0
  const waivers = openWaivers(() => nowMs)
  const grant = (user: string, hours: number, home = 'a') =>
    waivers.grant({ home, user }, hours * 3_600)
  assert.equal([grant('u', 251), grant('u', 250), grant('u', 1)], [false, true, false])
  assert.equal(
    ['v', 'w', 'x', 'y'].map((user) => grant(user, 250)),
    [true, true, true, false],
  )
  assert.ok(grant('y', 250, 'b'))
  nowMs = dayMs
  assert.ok(grant('u', 250))
})

t(
  '[HOST-11] [HOST-12] a task is in the groups of its owner, and the record has their use',
  async (ctx) => {
    const owner = { name: 'ada', group: 'ada', otherGroups: ['lab', 'hpc'], home: '/', shell: 'sh' }
    const { out, lines } = await run(
      ctx,
      `python3 -c 'import ctypes, os; ctypes.CDLL(None).prctl(4, 0, 0, 0, 0); os.getgroups()' || exit
    id -G | grep -o '1735.*'; chown ":$(id -g)" same; chown ":$(id -G | sed 's/.* //')" given
    chown :1234 number 2>/dev/null; true`,
      {
        files: {
          ...named('same given number'),
          '.gridnode/group': ownerFiles(owner).get('group')!,
        },
      },
    )
    assert.equal(await out, '1735551232 1735551233\n')
    assert.equal(await lines(/attribute/), ['attribute /job/given', 'attribute /job/number'])
  },
)

t('[HOST-12] the record has the extended attributes of users that a task uses', async (ctx) => {
  const call = (text: string) => `python3 -c 'import os; os.${text}'`
  const { lines } = await run(
    ctx,
    `ls -l; cp -a c d; ${call('getxattr("a", "user.x")')}; ${call('setxattr("b", "user.x", b"")')}; true`,
    { files: named('a b c') },
  )
  assert.equal(await lines(/attribute/), [
    'attribute /job/c/user.',
    'attribute /job/a',
    'attribute /job/b',
  ])
})

t('[HOST-12] the record has the files that get a setuid, setgid or sticky bit', async (ctx) => {
  const { lines } = await run(ctx, 'chmod u+s a; chmod +t b; chmod 2755 c d', {
    files: named('a b/x c d/x'),
  })
  assert.equal(await lines(/attribute/), [
    'attribute /job/a',
    'attribute /job/b',
    'attribute /job/c',
  ])
})

t(
  '[HOST-1] a link fails between directories that are on two file systems at the home',
  async (ctx) => {
    const { out } = await run(ctx, 'ln a near/a; ln a far/a 2>/dev/null; echo */*', {
      files: {
        ...named('a near/b far/b'),
        '.gridnode-order': '/$PWD\u00001/.\0/$PWD/far\u00002/.\0',
      },
      within: withMounts(
        ctx,
        'mkdir ../real; mount --bind . ../real; mount --bind near near; mount --bind far far',
      ),
    })
    assert.equal(await out, 'far/b near/a near/b\n')
  },
)

t('[MISS-3] the record has the program to which a link of the system has led', async (ctx) => {
  const { entries } = await run(ctx, 'ln -s /usr/bin/awk own; ./own "BEGIN {}"')
  const links = (await entries()).filter(
    ({ kind, path }) => kind === 'resolved' && /awk/.test(path),
  )
  assert.equal(links, [{ kind: 'resolved', path: `/usr/bin/awk/${realpathSync('/usr/bin/awk')}` }])
})
