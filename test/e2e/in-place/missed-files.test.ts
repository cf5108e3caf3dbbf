// Tests batch jobs of an embedded site that need files which their scripts do not name.
// group: recorder-sites

import { once } from 'node:events'
import { symlinkSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import type { JobDetail } from '../../../protocol/api/jobs.ts'
import { assert, eventually, suite } from '../../harness.ts'
import { attempt, run } from '../batch-place.ts'
import { program } from '../site.ts'
import {
  computed,
  copiedBack,
  ended,
  gridnode,
  home,
  newPlace,
  occupy,
  openSites,
  ownHome,
  put,
  read,
  remotePlace,
  rowOf,
  sbatch,
  withCheckpoint,
} from './two-sites.ts'

const t = suite('missed files at an embedded site')
t.before(openSites)

t(
  '[MISS-4] [MISS-5] a task runs again with its checkpoint, and the next job gets it at once',
  async () => {
    const here = remotePlace()
    const { script } = withCheckpoint(here)
    const submit = () => sbatch(here, '-o', 'out', '--wrap', `${script}; echo run >>runs`)
    const first = await copiedBack(submit())
    assert.equal(
      [first.state, read(here, 'resumed'), read(here, 'runs')],
      ['done', 'epoch 40', 'run\n'],
    )
    assert.equal(read(here, 'out'), '')
    const { err } = attempt(here, ['squeue'])
    assert.match(
      err,
      /runs again with other inputs; the first time, it needed .*last\.pt, which was not sent\n/,
    )
    await copiedBack(submit())
    assert.equal([read(here, 'runs'), attempt(here, ['squeue']).err], ['run\nrun\n', ''])
  },
)

t(
  '[MISS-5] a running dependent task is stopped, and gets both the file and its inheritance',
  async () => {
    const here = remotePlace()
    const { script } = withCheckpoint(here)
    const parent = sbatch(here, '--wrap', 'echo parent >left')
    const wrap = `echo run; ${script}; grep -q epoch resumed || sleep 200; cat left >>resumed`
    const options = [`--dependency=afterok:${parent}`, '--open-mode=append', '-o', 'out']
    await copiedBack(sbatch(here, ...options, '--wrap', wrap))
    assert.match(read(here, 'out'), /^run\n[^]*that was discarded\nrun\n$/)
    assert.equal(read(here, 'resumed'), 'epoch 40parent\n')
  },
)

t('[MISS-5] new inputs lack the discarded output, and a dependent job loses no file', async () => {
  const here = remotePlace()
  const { script } = withCheckpoint(here)
  const second = `echo first; ${script}; grep -q epoch resumed || sleep 200; cat log-2 >seen`
  const wrap = `if [ $SLURM_ARRAY_TASK_ID = 1 ]; then echo 1 >result; else ${second}; fi`
  const parent = sbatch(here, '-a', '1-2', '-o', 'log-%a', '--wrap', wrap)
  await eventually(() => read(here, 'result') !== '')
  put(join(here.directory, 'table'), 'table')
  const child = sbatch(here, `--dependency=afterok:${parent}`, '--wrap', 'cat result table >copy')
  await copiedBack(child)
  assert.equal([read(here, 'copy'), read(here, 'log-2')], ['1\ntable', 'first\n'])
  assert.equal(read(here, 'seen'), 'first\n')
})

t(
  '[MISS-5] a host receives no private file, and none from a directory that was not shared',
  async () => {
    const here = remotePlace()
    const { directory } = withCheckpoint(here)
    const paths = [
      join(ownHome(), '.ssh/id_rsa'),
      join(ownHome(), 'other/notes'),
      `${directory}/id_rsa`,
    ]
    for (const path of paths) put(path, 'private')
    for (const path of paths) {
      const wrap = `python3 train.py --output_dir ${directory}; cat ${computed(path)} >seen; [ -s seen ]`
      const row = await copiedBack(sbatch(here, '-o', 'out', '--wrap', wrap))
      assert.equal([row.state, read(here, 'seen')], ['failed', ''])
      assert.match(read(here, 'out'), /needed \S+\/(id_rsa|notes), which was not sent/)
    }
  },
)

t('[MISS-1] a job is checked although it declares inputs, or has one for each task', async () => {
  const factor = `cat ${computed('../tables/factor')} 2>/dev/null || echo 1`
  for (const option of ['--in input.dat', '--each input.dat']) {
    const outcomes = []
    for (const line of [factor, 'ls; cat input.dat; echo 42 >result']) {
      const here = remotePlace()
      put(join(here.directory, '../tables/factor'), '42')
      put(join(here.directory, 'input.dat'), '')
      put(join(here.directory, 'job.sh'), `#!/bin/sh\n#GRID ${option}\n${line}\n`)
      const [task] = (await copiedBack(sbatch(here, '-o', 'out', 'job.sh'))).taskRows
      outcomes.push([
        task!.exitCode,
        /needed \S+factor/.test(read(here, 'out')),
        read(here, 'result'),
      ])
    }
    assert.equal(
      outcomes,
      [
        [79, true, ''],
        [0, false, '42\n'],
      ],
      option,
    )
  }
})

t('[HOST-6] a task without a home fails if it traces another program', async () => {
  const here = remotePlace()
  const row = await copiedBack(sbatch(here, '--wrap', `${computed('strace')} -o trace true`))
  assert.equal([row.taskRows[0]!.exitCode, read(here, 'trace')], [79, ''])
  assert.match(row.taskRows[0]!.detail!, 'GRIDNODE_BATCH_CHECK=off')
})

t(
  "[MISS-2] a task that lacks a file of its owner's home directory runs again in place",
  async (ctx) => {
    const release = await occupy(ctx, 2)
    const here = newPlace()
    put(join(ownHome(), '.cache/hub/model'), 'weights')
    const wrap = `cat "$(printenv ${computed('HOME')})"${computed('/.cache/hub/model')} >>used`
    const id = sbatch(here, '--wrap', wrap)
    await eventually(async () => (await rowOf(id)).allowedSites?.join() === 'a.example')
    const next = attempt(here, ['sbatch', '--wrap', wrap])
    assert.match(next.err, 'an earlier job of this script needed ~/.cache/hub/model')
    await release()
    await ended(/\d+/.exec(next.out)![0])
    assert.equal([(await ended(id)).state, read(here, 'used')], ['done', 'weightsweights'])
  },
)

t(
  '[HOST-12] [MISS-12] a task that uses an attribute or a socket runs again in place',
  async (ctx) => {
    const python = (code: string) => `python3 -c 'import os, socket; ${code}'`
    const release = await occupy(ctx, 2)
    const [first, second] = [newPlace({ data: '' }), newPlace()]
    run(first, ['sh', '-c', python('os.setxattr("data", "user.sum", b"7")')])
    const server = createServer((socket) => socket.end('7')).listen(join(second.directory, 's'))
    ctx.after(() => void server.close())
    await once(server, 'listening')
    const ids = [
      [first, 'print(os.getxattr("data", "user.sum", follow_symlinks=False))'] as const,
      [second, 's = socket.socket(socket.AF_UNIX); s.connect(chr(115)); print(s.recv(1))'] as const,
    ].map(([here, code]) => sbatch(here, '--wrap', `${python(code)} >out; true`))
    for (const id of ids)
      await eventually(async () => (await rowOf(id)).allowedSites?.join() === 'a.example')
    await release()
    for (const id of ids) await ended(id)
    assert.equal([read(first, 'out'), read(second, 'out')], ["b'7'\n", "b'7'\n"])
  },
)

t('[VALID-4] a task runs again if another job has removed a directory that it tested', async () => {
  const here = remotePlace()
  put(join(here.directory, 'marker/file'), '')
  const waits = 'trap : USR1; echo waiting; sleep 600 & wait; echo yes >found'
  const script = `#!/bin/bash\nif [ -d marker ]; then ${waits}; else echo no >found; fi\n`
  const id = sbatch(here, '-o', 'out', put(join(here.directory, 'job.sh'), script))
  await eventually(() => read(here, 'out') !== '')
  await copiedBack(sbatch(here, '--wrap', 'rm -r marker'))
  run(here, ['scancel', '--full', '--signal=USR1', id])
  const row = await copiedBack(id)
  assert.equal([row.state, read(here, 'found')], ['done', 'no\n'], row.note)
})

t('[HOST-20] a task without a home fails if a limit has killed one of its processes', async () => {
  const here = remotePlace()
  const wrap = 'ulimit -c 0; prlimit --fsize=1 head -c 9 /dev/zero >part; true'
  const row = await copiedBack(sbatch(here, '--wrap', wrap))
  assert.equal([row.state, read(here, 'part')], ['failed', ''])
  assert.match(attempt(here, ['squeue']).err, 'lost its process head to SIGXFSZ')
})

/** Submits a script beside the directory `settings`, which it does not name. */
function besideSettings(line: string) {
  const here = newPlace({ 'job.sh': `#!/bin/sh\n${line}\n`, input: '' })
  put(join(here.directory, '../settings/rate'), '0.3')
  const call = (...args: string[]) => attempt(here, [program, ...args])
  const submit = (...args: string[]) => call('submit', '-q', '--sites=remote', ...args, 'job.sh')
  return { here, call, submit }
}

const rate = computed('../settings/rate')
const readsRate = `cat ${rate} >rate || echo default >rate`

t('[MISS-8] submit fails if a task has tried to read a file that was not sent', () => {
  const { here, call, submit } = besideSettings(readsRate)
  const message = /it needed \S*settings\/rate, which was not sent; to send it, add '#GRID --share /
  const first = submit('--fetch=first')
  assert.equal([first.code, read(here, 'first/rate')], [79, 'default\n'])
  assert.match(first.err.replaceAll(/\s+/g, ' '), message)
  const id = first.out.trim()
  for (const [code, ...words] of [
    [0, 'status', id],
    [79, 'wait', id],
    [0, 'fetch', id, 'later'],
  ] as const) {
    const ran = call(...words, '--json')
    const reason = /"verdicts":\[{"reason":"(\w+)/.exec(ran.out.replaceAll(/\s/g, ''))?.[1]
    assert.equal([ran.code, reason], [code, 'missed'], words[0])
  }
  const { state, taskRows } = JSON.parse(call('status', id, '--json').out)
  assert.equal([state, taskRows[0].exitCode], ['failed', 79])
  assert.equal(read(here, 'later/rate'), 'default\n')
  const shared = submit('--share=../settings,readonly', '--fetch=second')
  assert.equal(
    [shared.code, read(here, 'second/rate'), /warning/.test(shared.err)],
    [0, '0.3', false],
  )
})

t('[MISS-8] submit notices a miss in the home directory', () => {
  put(join(ownHome(), 'models/weights'), '1')
  const line = `cat "$(printenv ${computed('HOME')})"${computed('/models/weights')} || true`
  const { code, err } = besideSettings(line).submit('--wait')
  assert.equal([code, /needed (\S+),/.exec(err)?.[1]], [79, '~/models/weights'])
})

t('[ROOT-1] a job of submit that has roots runs although it sends no file', () => {
  const here = { ...remotePlace(), directory: ownHome() }
  const words = ['--sites=remote', '--', 'test', '!', '-e', join(ownHome(), 'absent')]
  assert.ok(JSON.parse(gridnode(here, 'submit', '--dry-run', ...words)).roots)
  const { code, err } = attempt(here, [program, 'submit', '--wait', ...words])
  assert.equal(code, 0, err)
})

t('[MISS-8] submit fails for a test of a file, a lost change, or an earlier output', () => {
  const atHome = `"$(printenv ${computed('HOME')})"${computed('/result')}`
  const cases = [
    [`[ -e ${rate} ] || echo default`, [], /needed \S+rate/],
    [`perl -e 'open F, "+<", shift' ${rate}`, [], /needed \S+rate/],
    ['perl -e 1 -- --output input', ['--out=input'], /input was not written/],
    [`echo >${atHome}`, [], /not copied back.*result/],
    [`echo >${atHome}; echo >x`, ['--out=x'], /not copied back.*result/],
  ] as const
  for (const [line, options, message] of cases) {
    const { code, err } = besideSettings(line).submit('--wait', ...options)
    assert.equal(code, 79, `${line}: ${err}`)
    assert.match(err.replaceAll(/\s+/g, ' '), message)
  }
  const { code, err } = besideSettings('cp /etc/passwd rate').submit('--wait', '--out=rate')
  assert.equal([code, err], [0, ''])
})

t('[MISS-8] submit with --in or --no-share is declared, and is not judged', () => {
  for (const option of ['--in=input', '--no-share']) {
    const { here, submit } = besideSettings(readsRate)
    const { code, err } = submit('--fetch=results', option)
    assert.equal([code, err, read(here, 'results/rate')], [0, '', 'default\n'])
  }
})

t('[MISS-8] a move outside the directory of submit arrives whole', () => {
  for (const options of [[], ['--out=log']]) {
    const { here, submit } = besideSettings('mv ~/inbox/a.csv ~/res/; echo >log')
    put(join(ownHome(), 'inbox/a.csv'), `moved${options.length}`)
    put(join(ownHome(), 'res/other'), '')
    const { code, err } = submit('--wait', ...options)
    const contentOf = (path: string) => read({ ...here, directory: ownHome() }, path)
    assert.equal(
      [code, contentOf('inbox/a.csv'), contentOf('res/a.csv'), read(here, 'log')],
      [0, '', `moved${options.length}`, ''],
      err,
    )
  }
})

t('[MISS-8] an edit after the submission does not reach a task, and does not fail it', () => {
  const { here, call, submit } = besideSettings('cat params >used')
  put(join(here.directory, 'params'), 'first')
  const id = submit('--hold').out.trim()
  put(join(here.directory, 'params'), 'second')
  call('job', 'release', id)
  const { code, err } = call('wait', id, '--fetch=results')
  assert.equal([code, read(here, 'results/used')], [0, 'first'], err)
})

t('[MISS-8] a dependent job starts only after the verdict on its parent', async () => {
  const { call, submit } = besideSettings(readsRate)
  const after = (condition: string) =>
    call('submit', '-q', '--sites=remote', `--after=${condition}`, '--', 'true').out.trim()
  const parent = submit().out.trim()
  const [child, other] = [after(`afterok:${parent}`), after(`afterany:${parent}`)]
  // No command of the owner runs meanwhile.
  const jobOf = (id: string) => home().client.get<JobDetail>(`/v1/jobs/${id}`)
  await eventually(async () => (await jobOf(other)).state === 'done')
  const [{ taskRows }, { sites }] = [await jobOf(parent), await jobOf(child)]
  assert.equal([taskRows[0]!.exitCode, sites], [79, []])
  call('cancel', child)
})

t('[COMMIT-4] without an agent, the commands judge a job of submit', async () => {
  const { here } = besideSettings(readsRate)
  const env = {
    ...here.env,
    GRIDNODE_BATCH_HELPER: 'off',
    XDG_STATE_HOME: `${here.directory}-state`,
  }
  const call = (...args: string[]) => attempt({ ...here, env }, [program, ...args])
  const id = call('submit', '-q', '--sites=remote', 'job.sh').out.trim()
  await eventually(
    async () => (await home().client.get<JobDetail>(`/v1/jobs/${id}`)).state === 'done',
  )
  assert.equal(JSON.parse(call('status', id, '--json').out).state, 'failed')
  assert.equal(call('submit', '-q', '--sites=remote', '--wait', 'job.sh').code, 79)
})

t('submit sends the files from which a job may continue, and returns equal results', () => {
  const resume = 'n=0; [ -f "$2" ] && n=$(cat "$2"); echo $((n + 100)) >"$2"'
  const cases = [
    [[], resume.replaceAll('"$2"', 'ck.txt'), '400'],
    [['--out=ck.txt'], resume.replaceAll('"$2"', 'ck.txt'), '400'],
    [[], `perl program --out ck.txt`, '400'],
    [[], 'sort -o ck.txt same', '300'],
  ] as const
  for (const [options, line, result] of cases) {
    const perl = `exec 'sh', '-c', q{${resume}}, 'sh', @ARGV`
    const files = { 'ck.txt': '300\n', same: '300\n', program: perl }
    const here = newPlace({ ...files, 'job.sh': `#!/bin/sh\n${line}\n` })
    gridnode(here, 'submit', '--sites=remote', ...options, '--fetch=results', 'job.sh')
    assert.equal(read(here, 'results/ck.txt'), `${result}\n`, line)
  }
})

t('submit warns of a variable that the script reads, and shows the output in a pipe', () => {
  const script = '#!/bin/sh\n#SBATCH -t 1\necho "model ${MODEL:-small}" $PATH $UNSET\n'
  const here = newPlace({ 'job.sh': script }, { MODEL: 'large' })
  const submit = (...args: string[]) =>
    attempt(here, [program, 'submit', '--in=job.sh', ...args, '-w', 'job.sh'])
  assert.match(submit().err, /variables that are not sent: MODEL; add --env[^]*^model small/m)
  const { out, err } = submit('--env=MODEL')
  assert.equal(
    [/warning/.test(err), /^model large/m.test(err), /model/.test(out)],
    [false, true, false],
  )
})

t('[HANDLE-3] a job that cannot be checked is refused until it is declared', () => {
  const here = remotePlace()
  put(join(here.directory, 'job.sh'), '#!/bin/sh\nstrace -o trace true\n')
  const unchecked = {
    ...here,
    env: { ...here.env, GRIDNODE_BATCH_CHECK: 'off', GRIDNODE_SHARE: '.' },
  }
  for (const [command, advice] of [
    [['sbatch'], 'GRIDNODE_SHARE=. GRIDNODE_BATCH_CHECK=off'],
    [[program, 'submit'], '--no-share'],
  ] as const) {
    const { code, err } = attempt(here, [...command, 'job.sh'])
    assert.equal([code === 0, /cannot be checked.*debugger/.test(err)], [false, true], err)
    assert.match(err, advice)
    const id = /job (\w+)/.exec(run(unchecked, [...command, 'job.sh']))![1]!
    assert.match(gridnode(here, 'status', id), 'not checked for missed files, because GRIDNODE')
    gridnode(here, 'wait', id)
  }
})

t(
  '[HOST-14] a job without a home has the shell and the logical directory of its owner',
  async () => {
    const here = remotePlace()
    const link = `${here.directory}-link`
    symlinkSync(here.directory, link)
    const env = { ...here.env, PWD: link, SHELL: '/bin/dash' }
    await copiedBack(sbatch({ ...here, env }, '--wrap', 'echo $PWD $SHELL >seen'))
    assert.equal(read(here, 'seen'), `${link} /bin/dash\n`)
  },
)

t('submit works without a state directory', () => {
  const here = newPlace({ file: '' })
  const env = { ...here.env, XDG_STATE_HOME: join(here.directory, 'file') }
  const { code, err } = attempt({ ...here, env }, [program, 'submit', '--', 'true'])
  assert.equal([code, /will not show how the job is handled/.test(err)], [0, true])
})

t('[MISS-8] a program with a leak checker still works with submit', () => {
  const here = newPlace({ 'job.sh': '#!/bin/sh\n./checked\n', 'main.c': 'int main() {}\n' })
  assert.equal(attempt(here, ['cc', '-fsanitize=leak', '-o', 'checked', 'main.c']).code, 0)
  const words = ['submit', '-q', '--sites=remote', '--in=checked', '--wait', 'job.sh']
  const { code, err } = attempt(here, [program, ...words])
  assert.equal([code, err], [0, ''])
})

t('[HOST-6] [HOST-7] a declared job repeats an obstructed run without the recorder', () => {
  const here = newPlace({
    Makefile: 'test:\n\tsleep 2; cc -fsanitize=address t.c && ./a.out\n',
    't.c': 'int puts(const char *); int main() { puts("checked"); }\n',
  })
  const words = ['submit', '--sites=remote', '--in=Makefile', '--in=t.c', '--wait', '--json']
  const { code, out, err } = attempt(here, [program, ...words, '--', 'make', 'test'])
  assert.equal(code, 0, out + err)
  const id = /"job":"(\w+)"/.exec(out)![1]!
  assert.match(gridnode(here, 'logs', id), /^checked$/m)
  assert.match(gridnode(here, 'status', id), /obstructed by the recorder/)
})

t('[HOST-8] a job under ssh-agent fails if it has no home, and otherwise returns', async (ctx) => {
  const wrap = `${computed('ssh-agent')} sh -c 'sleep 1; echo $GRIDNODE_SITE >site'`
  const away = remotePlace()
  assert.equal((await copiedBack(sbatch(away, '-o', 'out', '--wrap', wrap))).state, 'failed')
  assert.equal(read(away, 'site'), '')
  const release = await occupy(ctx, 2)
  const here = newPlace()
  const id = sbatch(here, '--wrap', wrap)
  await eventually(async () => (await rowOf(id)).allowedSites?.join() === 'a.example')
  await release()
  assert.equal([(await ended(id)).state, read(here, 'site')], ['done', 'a.example\n'])
})
