// Tests the files of a job at a site with different file systems: their timestamps and links, which
// files are returned by default, and how the owner is notified of the others.
// group: job-files

import { existsSync, lstatSync, readlinkSync, statSync, watch } from 'node:fs'
import type { JobDetail, PeerRow } from '../../../protocol/api/jobs.ts'
import { assert, eventually, suite } from '../../harness.ts'
import { inOneBatch } from '../native/batches.ts'
import { hasEnded } from '../native/native-site.ts'
import { setTemporarily, type SharedCampus } from '../shared.ts'
import { filesCampus } from './campuses.ts'

const t = suite('campus: transfer of job files')
const together = inOneBatch(t)
let campus: SharedCampus
let owner: string
t.before(async (ctx) => {
  campus = await filesCampus()
  owner = campus.newUser(ctx)
})

/**
 * A directory at the Slurm site, whose batch jobs run at another site. Any command of a user may
 * print the notices of all of that user's jobs, so a test of messages needs its own user.
 */
function project(name: string, host: 'embedded' | 'sge' = 'embedded', userName = owner) {
  const user = campus.site('slurm').user(userName)
  user.write(`${name}/README`, 'a project\n')
  const options = { cwd: name, compat: 'slurm', host: campus.site(host) } as const
  return {
    user,
    run: (script: string) => user.run(script, options),
    attempt: (script: string) => user.attempt(script, options),
    /** A job disappears from squeue only after its results are in place. */
    async finish(printed: string) {
      const ids = printed.trim().split('\n')
      const { client } = campus.site('slurm')
      for (const id of ids) {
        await eventually(async () => hasEnded(await client.get<JobDetail>(`/v1/jobs/${id}`)))
      }
      await eventually(async () => (await user.run(`squeue -h -j ${ids.join()}`, options)) === '')
    },
    write: (path: string, text: string) => user.write(`${name}/${path}`, text),
    read: (path: string) => user.read(`${name}/${path}`),
    path: (path: string) => user.path(`${name}/${path}`),
  }
}

together(
  'file mtimes keep their order to and from the host, so make rebuilds only outdated targets',
  async () => {
    const work = project('times', 'sge')
    work.write('Makefile', 'result: params\n\tcp params result\n')
    await work.run('echo old >result; touch -d "1 hour ago" result stamp; echo new >params')
    await work.run(`sbatch -W -t 1 -o out --wrap 'make -s; cat result; touch stamp
    for name in c a b; do echo $name >$name.ckpt; sleep 0.05; done'`)
    assert.equal(work.read('out'), 'new\n')
    assert.equal(
      await work.run('ls -t *.ckpt; make -q && echo current'),
      'b.ckpt\na.ckpt\nc.ckpt\ncurrent\n',
    )
    assert.ok(statSync(work.path('stamp')).mtimeMs > statSync(work.path('params')).mtimeMs)
  },
)

together('[STAGE-13] the tasks of a job account copy a shared tree when they start', async () => {
  const work = project('shared', 'sge')
  await work.run(`mkdir many private; for n in $(seq 80); do echo $n >many/$n; done
  echo key >private/key; chmod 600 private/key; chmod 700 private; ln -s many/7 link; touch gone; touch -d @1000000000 private`)
  await work.run(`GRIDNODE_SHARE=many sbatch -W -t 1 -a 1-2 -o out%a --wrap 'stat -c %a private private/key; cat link; stat -c %Y private
    rm -f gone; echo changed >many/$SLURM_ARRAY_TASK_ID'`)
  assert.equal(await work.run('cat out1 out2'), '700\n600\n7\n1000000000\n'.repeat(2))
  assert.equal(await work.run('cat many/[123]; ls gone 2>&- || :'), 'changed\nchanged\n3\n')
  const trees = 'cat /shared/gridnode/cache/images/*/tree/files/many/1'
  assert.equal(await campus.site('sge').user('root').run(trees), '1\n')
})

together('submit --in and fetch preserve modification times, including future ones', async () => {
  const work = project('submit-times')
  await work.run('touch -d "1 day" z; touch -d "2 days" a; touch -d 2020-01-01 m')
  await work.run(`gridnode submit --sites embedded.example --in . --out '*.txt' --fetch got -- \\
    sh -c 'ls -t a m z >z.txt; sleep 0.05; find . -newer z.txt -type f ! -name a.txt \\
    ! -path "./.gridnode/*" >a.txt'`)
  assert.equal([work.read('got/z.txt'), work.read('got/a.txt')], ['a\nz\nm\n', ''])
  assert.equal(await work.run('cd got; ls -t *.txt'), 'a.txt\nz.txt\n')
})

t(
  '[BULK-1] [BULK-3] large transfers are striped, and obey a bandwidth limit set by a reload',
  async (ctx) => {
    const work = project('large')
    await setTemporarily(ctx, campus.site('slurm'), { 'network.bandwidth': '"16MiB"' })
    await work.run(`head -c 20M /dev/urandom >in
    gridnode submit --sites sge.example --in in --out out --fetch got -- sh -c 'tr a b <in >out'
    tr a b <in | cmp - got/out`)
    const peers = JSON.parse(await work.run('gridnode sites peers --json')) as PeerRow[]
    const { sent, received } = peers.find(({ site }) => site === 'sge.example')!
    for (const transfer of [sent, received]) {
      assert.equal(transfer?.transport, 'striped')
      assert.ok(transfer!.bytesPerSecond < 18 * 2 ** 20, `${transfer!.bytesPerSecond} bytes/s`)
    }
    assert.match(
      await work.run('gridnode sites peers'),
      /sge.example: last sent at .*iB\/s, striped over/,
    )
  },
)

together(
  'a venv in the job directory works at the host, and internal symlinks are preserved both ways',
  async (ctx) => {
    const work = project('links', 'embedded', campus.newUser(ctx))
    await work.run('python3 -m venv --without-pip .venv; mkdir run1; ln -s run1 current')
    const { code, err } = await work.attempt(`sbatch -W -t 1 -o out --wrap '. .venv/bin/activate
    python -c "import sys; print(sys.prefix)"; echo 1 >current/a; cat run1/a
    ln -s "$PWD/run1/a" latest'`)
    assert.equal(code, 0, err)
    assert.match(
      err,
      /^your key is now registered .*\ngridnode: sharing .*: .*virtual environment \.venv \(.*\)\n$/,
    )
    assert.equal(work.read('out'), `${work.user.home}/links/.venv\n1\n`)
    assert.equal(
      [work.read('run1/a'), readlinkSync(work.path('latest'))],
      ['1\n', `${work.user.home}/links/run1/a`],
    )
    assert.ok(lstatSync(work.path('current')).isSymbolicLink())
  },
)

together(
  'every file that is not copied back is reported, even if no command is waiting',
  async (ctx) => {
    const work = project('dropped', 'embedded', campus.newUser(ctx))
    work.write('.gridnodeignore', 'checkpoints/\n')
    const id = (
      await work.run(`sbatch --parsable -t 1 -o out --wrap 'echo 1 >"a\\b"; echo 1 >stdout
    ln -s /etc/hostname h; mkdir checkpoints; echo 1 >checkpoints/last.pt'`)
    ).trim()
    const expected = [
      'a\\b was not returned: its name has a backslash',
      'h was not returned: it is a symbolic link',
      'stdout was not returned: its name is reserved',
      'not copied back because of .gridnodeignore: checkpoints/last.pt',
    ]
    await eventually(
      () => work.user.exists('dropped/out') && work.read('out').includes(expected[3]!),
    )
    const { err } = await work.attempt(`sacct -j ${id}`)
    for (const text of expected)
      for (const told of [work.read('out'), err]) assert.match(told, text)
    assert.equal((await work.attempt(`sacct -j ${id}`)).err, '')
    assert.match(await work.run(`gridnode status ${id}`), /warning: h was not returned/)
  },
)

together('a script with directives returns its new and changed files by default', async () => {
  const work = project('default', 'sge')
  work.write('data/same', '1\n')
  work.write('data/changed', '1\n')
  work.write('job.sh', '#!/bin/sh\n#SBATCH -t 1 -o log\necho 2 >data/changed; echo 3 >gc.csv\n')
  await work.run('gridnode submit --sites sge.example --in data --fetch got job.sh')
  assert.equal(await work.run('cd got; find . -type f | sort'), './data/changed\n./gc.csv\n./log\n')
  const wrong = await work.attempt(
    'gridnode submit --sites sge.example --in data -o gc.txt -w job.sh',
  )
  assert.equal(wrong.code, 1)
  assert.match(wrong.err, /gc\.csv was not returned: no --out pattern matches it/)
})

together('result files are copied back in the order in which the task wrote them', async () => {
  const work = project('order', 'sge')
  await work.run('touch -d 2020-01-01 old')
  const appeared: string[] = []
  const watcher = watch(work.path(''), (_, name) => appeared.push(name ?? ''))
  await work.run(`sbatch -W -t 1 --wrap 'echo 0 >rc.tmp; for i in $(seq 300); do echo $i >s$i; done
    sleep 0.05; (umask 077; echo z >z); sleep 0.05; cp -p old kept; sleep 0.05; mv rc.tmp rc; mkdir empty'`)
  await eventually(() => appeared.includes('rc'))
  watcher.close()
  const results = [...new Set(appeared)].filter((name) => !/^(\.|slurm-)/.test(name))
  assert.equal([results.length, results[0], results.slice(-3)], [304, 'empty', ['z', 'kept', 'rc']])
})

together('tasks and jobs that append to one file lose no line', async () => {
  const work = project('appends')
  work.write('t.csv', 'id\n')
  work.write(
    'job.sh',
    `#!/bin/sh
    echo $SLURM_ARRAY_TASK_ID | dd of=t.csv oflag=append conv=notrunc status=none
    log=new.log; echo same >>"$log"
    [ -f h.csv ] || echo head >h.csv; echo row >>h.csv
    echo $SLURM_ARRAY_TASK_ID >last\n`,
  )
  const { err } = await work.attempt(`a=$(sbatch --parsable -t 1 -a 1-3 job.sh)
    b=$(sbatch --parsable -t 1 -a 4 job.sh); echo local >>t.csv
    sbatch -W -t 1 -d afterok:$a:$b --wrap 'sort -o t.csv t.csv; cat new.log h.csv >seen; echo end >>new.log'`)
  assert.equal(work.read('t.csv'), '1\n2\n3\n4\nid\nlocal\n', err)
  assert.equal(work.read('seen'), `${'same\n'.repeat(4)}head\n${'row\n'.repeat(4)}`)
  assert.equal(work.read('new.log'), `${'same\n'.repeat(4)}end\n`)
  assert.equal(work.read('h.csv'), `head\n${'row\n'.repeat(4)}`)
  assert.match(work.read('last'), /^\d\n$/)
})

together(
  'file permissions are preserved in inputs and results, also under a job account',
  async () => {
    for (const host of ['sge', 'embedded'] as const) {
      const work = project(`modes-${host}`, host)
      const script = `stat -c "%a %n" notes open private >seen; echo b >>notes; chmod 640 open
      mkdir -m 700 d; mkdir -m 775 d/e; echo k >d/key; chmod 600 d/key; echo x >d/x; chmod 4755 d/x`
      const modes = 'stat -c %a d d/e d/key d/x | xargs'
      await work.run(
        'echo a | tee notes >open; chmod 600 notes; chmod 664 open; mkdir -m 710 private',
      )
      await work.run(`gridnode submit --sites ${host}.example --in . --in notes --in private --out d/ --out seen \\
      --fetch ../got-${host} -- sh -c '${script}'`)
      // A setuid bit would make a checked run invalid.
      await work.run(`sbatch -W -t 1 --wrap '${script.replace('4755', '755')}'`)
      for (const directory of ['.', `../got-${host}`]) {
        assert.equal(
          await work.run(`cd ${directory}; cat seen; ${modes}`),
          '600 notes\n664 open\n710 private\n700 775 600 755\n',
        )
      }
      assert.equal(await work.run('stat -c %a notes open private | xargs'), '600 640 710\n')
    }
  },
)

/** Blocks a task until the test creates the file at its host. */
function gate(name: string) {
  const host = campus.site('sge').user('root')
  const path = `/shared/${name}`
  return { wait: `until [ -e ${path} ]; do sleep 0.5; done`, open: () => host.run(`touch ${path}`) }
}

together(
  '[VAR-9] output files grow while the task runs, and a dependent job sees them complete',
  async () => {
    const work = project('live', 'sge')
    const { wait, open } = gate('live')
    work.write('job.sh', `#!/bin/sh\necho 1; echo 2 >&2; echo 3\n${wait}\necho 4 >&2; echo 5\n`)
    await work.run('echo earlier | tee log >out')
    const ids = await work.run(`sbatch --parsable -t 9 -o out job.sh
    sbatch --parsable -t 9 -o log -e err --open-mode=append job.sh`)
    const inode = statSync(work.path('out')).ino
    const texts = () =>
      ['out', 'log', 'err'].map((name) => existsSync(work.path(name)) && work.read(name)).join('|')
    await eventually(() => texts() === '1\n2\n3\n|earlier\n1\n3\n|2\n')
    const after = ids.trim().replace('\n', ':')
    const last = await work.run(
      `sbatch --parsable -t 1 -d afterok:${after} -o seen --wrap 'cat out; ls'`,
    )
    await open()
    await work.finish(last)
    assert.equal(texts(), '1\n2\n3\n4\n5\n|earlier\n1\n3\n5\n|2\n4\n')
    assert.equal(statSync(work.path('out')).ino, inode)
    assert.match(work.read('seen'), /^1\n2\n3\n4\n5\n/)
    assert.ok(!`${work.read('seen')}${await work.run('ls')}`.includes('.gridnode-'))
  },
)

together(
  '[VAR-9] a requeued task overwrites its earlier output, or appends with --open-mode=append',
  async () => {
    const work = project('live-requeue', 'sge')
    const [first, second] = [gate('first'), gate('second')]
    work.write(
      'job.sh',
      `#!/bin/sh
    [ -n "$SLURM_RESTART_COUNT" ] || { echo first run; ${first.wait}; scontrol requeue $SLURM_JOB_ID; sleep 60; }
    echo again; ${second.wait}; echo end\n`,
    )
    const ids = await work.run(`touch out log; GRIDNODE_BATCH_OPTIONS+=" --budget=5"
    sbatch --parsable -t 9 -o out job.sh; sbatch --parsable -t 9 -o log --open-mode=append job.sh`)
    const texts = () => `${work.read('out')}|${work.read('log')}`
    await eventually(() => texts() === 'first run\n|first run\n')
    await first.open()
    await eventually(() => texts() === 'again\n|first run\nagain\n')
    await second.open()
    await work.finish(ids)
    assert.equal(texts(), 'again\nend\n|first run\nagain\nend\n')
  },
)

together(
  "[VAR-9] a task inherits the submitter's umask and ulimits; a held job's files are sent on release",
  async () => {
    for (const host of ['sge', 'embedded'] as const) {
      const work = project(`process-${host}`, host)
      const script = 'umask; ulimit -s; ulimit -n; cat late; git status --short; echo >new'
      await work.run(`git init -q; echo '[a-z]*' >.git/info/exclude; echo README >>.git/info/exclude
      umask 007; ulimit -Ss unlimited; ulimit -Sn 777
      id=$(sbatch --parsable -H -t 1 -o out --wrap '${script}'); echo $id >id
      job=$(gridnode status --json $id | jq -r .job)
      until [ ! -e ~/.local/state/gridnode/batch/late/$job ]; do sleep 0.1; done`)
      const release =
        host === 'sge' ? 'scontrol release $(cat id)' : 'gridnode job release $(cat id)'
      await work.run(`echo released >late; ${release}`)
      await work.finish(work.read('id'))
      assert.equal(work.read('out'), '0007\nunlimited\n777\nreleased\n')
      assert.equal(await work.run('stat -c %a new out'), '660\n660\n')
    }
  },
)
