// Tests jobs that the cluster's own sbatch sends to the proxy partition. Plain Slurm is the reference.
// group: overflow-jobs

import { openKey } from '../../../cli/base/user-key.ts'
import { toHex } from '../../../protocol/base/crypto.ts'
import { unshape } from '../../../protocol/base/shape.ts'
import { assert, eventually, invariant } from '../../harness.ts'
import { jobWith } from '../../sim/actors/users.ts'
import { fullPartition, jobsGroup as group } from './groups.ts'
import { jobDirectory, waits } from './job-directory.ts'

const t = group.suite('campus: forwarded jobs')

const directory = (cwd: string, script: string, owner?: string) =>
  jobDirectory(group.home(), cwd, script, owner)

t.together(
  '[FORWARD-12] %N in the name of an output file is the site that runs the job',
  async () => {
    const one = directory('node-name', 'ls >/dev/null; echo said; echo failed >&2')
    const id = await one.submit('-p grid -t 5 -o out-%N.log -e %j.%N.%n')
    await one.until(id, /^COMPLETED.*gridnode: ran at embedded/)
    assert.equal(
      await one.run('grep "" *.log [0-9]*; find * -empty; ls | wc -l'),
      `out-embedded.example.log:said\n${id}.embedded.example.0:failed\nout-slurm-head.log\n4`,
    )
  },
)

t.together(
  '[FORWARD-2] [FORWARD-3] a job has the same files and exit code as under Slurm',
  async () => {
    const script = `#SBATCH -c 1 -J directive
    echo "$SLURM_JOB_NAME $SLURM_CPUS_PER_TASK $SLURM_MEM_PER_NODE $SLURM_NTASKS $COLOR"
    printf '<%s>' "$@"; umask; ulimit -s; echo $SLURM_JOB_ID >id; echo $API_TOKEN >&2
    mkdir made; tr a-z A-Z <input >made/result; rm input; exit 7`
    const seen = []
    for (const partition of ['main', 'grid']) {
      const one = directory(`same-${partition}`, script)
      const id = await one.run(`echo text >input; umask 027; ulimit -s 16000
      COLOR='a b' sbatch --parsable -p ${partition} -t 5 -n 2 -c 2 --mem 200 -J 'my job' --comment mine \\
        --export ALL,API_TOKEN=named -o '100%%.out' -e err job.sh '' "two words" '$x'`)
      await one.until(
        id,
        partition === 'main' ? /^FAILED/ : /^FAILED.*mine; gridnode: ran at embedded/,
      )
      assert.equal(one.read('id'), `${id}\n`)
      seen.push(
        await one.run(`find . -printf '%p %m\\n' | sort; cat *.out err made/*
        squeue -h -t all -j ${id} -O exit_code,TimeLimit`),
      )
    }
    assert.equal(seen[1], seen[0])
  },
)

t.together('[VAR-2] steps write the same files as under Slurm', async () => {
  const script = `srun --open-mode=append -o kept echo new
    srun -n 2 -o %x-%t echo new
    srun -uo %a echo bundled; srun --out=b%b echo abbreviated; srun -o 'e\\%j' echo escaped
    srun -o all echo all; srun -o none echo none; srun -i kept wc -l; sh helper`
  const seen = []
  for (const partition of ['main', 'grid']) {
    const one = directory(`steps-${partition}`, script)
    const id =
      await one.run(`echo old | tee kept alleles-0 >alleles-1; echo 'echo $PBS_JOBID' >helper
      PBS_JOBID=77 sbatch --parsable -p ${partition} -t 5 -N 1 -n 2 -a 12 -J alleles -o out job.sh`)
    await one.until(id, new RegExp(`^COMPLETED.${partition}`))
    seen.push(await one.run('grep -r . | sort'))
  }
  assert.equal(seen[1], seen[0])
})

t.together(
  '[FORWARD-1] an array overflows, and a native afterok job sees its results',
  async () => {
    const one = directory(
      'array',
      'echo $SLURM_ARRAY_JOB_ID $GRIDNODE_SITE >part.$SLURM_ARRAY_TASK_ID; echo $SLURM_ARRAY_TASK_ID | tee -a log',
    )
    const { side, free } = await fullPartition()
    const id = await one.submit(`-p ${side},grid -t 5 -a 1-3`)
    const after = await one.run(
      `sbatch --parsable -d afterok:${id} -o all --wrap 'cat part.*; sort log'`,
    )
    await one.until(id, /^(COMPLETED grid.*\n?){3}$/)
    await free()
    await one.until(after, /^COMPLETED main/)
    assert.equal(one.read('all'), `${`${id} embedded.example\n`.repeat(3)}1\n2\n3\n`)
    assert.equal(await one.run(`cat slurm-${id}_?.out`), '1\n2\n3')
  },
)

t.together(
  '[FORWARD-13] a task gets the outputs of its array that it names, or all under %1',
  async () => {
    const seenWith = async (cwd: string, tasks: string) => {
      const one = directory(cwd, 'cat slurm-*_91.out; ls | grep -E "_9[0-9]"')
      const id = await one.submit(`-H -p grid -t 5 -a ${tasks}`)
      await one.run(`for name in 0_92 ${id}_90 ${id}_91; do echo text >slurm-$name.out; done`)
      await group.home().user('root').run(`scontrol release ${id}`)
      await one.until(id, /^(COMPLETED grid.*ran at.*\n?){2}$/)
      return (await one.run(`cat slurm-${id}_2.out`)).replaceAll(`-${id}_`, '-ID_')
    }
    assert.equal(await Promise.all([seenWith('unordered', '1-2'), seenWith('ordered', '1-2%1')]), [
      'text\nslurm-0_92.out\nslurm-ID_91.out',
      'text\nslurm-0_92.out\nslurm-ID_90.out\nslurm-ID_91.out',
    ])
  },
)

t.together(
  '[FORWARD-6] [FORWARD-7] signals arrive, and scancel returns the partial results',
  async () => {
    const one = directory(
      'cancel',
      `sleep 900 & child=$!; trap 'sleep 1; kill -0 $child && echo child lives; echo got' USR1
    printf '\\0' >partial; echo started; ${waits}`,
    )
    const id = await one.submit('-p grid -t 10 -o out')
    await one.untilOutput('started')
    await one.until(id, /^RUNNING.*gridnode: running at embedded.example$/)
    await one.run(`scancel -b -s USR1 ${id}`)
    await one.untilOutput('got')
    await one.run(`scancel -f -s USR1 ${id}`)
    await one.untilOutput('No such process')
    await one.run(`scancel ${id}`)
    await one.until(id, /^CANCELLED/)
    assert.equal([one.exists('partial'), (await one.status(id)).state], [true, 'cancelled'])
    assert.match(one.read('out'), /^started\nchild lives\ngot\n/)
  },
)

t.together(
  '[FORWARD-4] [FORWARD-5] a job that cannot travel, or misses a file, runs at home',
  async () => {
    const hidden = Buffer.from('../data/x').toString('hex')
    const cases = [
      ['', `python3 -c "print(open(bytes.fromhex('${hidden}')).read(1))"`, 'it needed ~/data/x'],
      ['--no-requeue -i ../data/x', 'cat', 'standard input'],
      ['-p grid -t 5', 'module load absent 2>/dev/null; echo 7', 'no other site can run it'],
    ] as const
    const all = cases.map(([, line], at) =>
      directory(`returns-${at}`, `echo "at $GRIDNODE_SITE" >>ran; ${line}`),
    )
    await all[0]!.run('mkdir ../data; echo 7 >../data/x')
    const ids: string[] = []
    const { side, free } = await fullPartition()
    for (const [at, [options]] of cases.entries())
      ids.push(await all[at]!.submit(`-p ${side},grid -o out ${options}`))
    for (const [at, [, , why]] of cases.entries())
      await all[at]!.until(
        ids[at]!,
        new RegExp(
          `^${at < 2 ? `PENDING \\S*${side}\\S*` : '\\w+ main'} gridnode: ${at === 0 ? 'returned' : 'it stays at home'}: .*${why}`,
        ),
      )
    await free()
    for (const [at, one] of all.entries()) {
      await one.until(ids[at]!, /^COMPLETED (main|side)/)
      invariant(() => assert.equal([one.read('ran'), one.read('out')], ['at \n', '7\n']))
    }
    assert.equal(await all[1]!.run(`squeue -h -t all -j ${ids[1]} -O Requeue:/,RestartCnt:`), '0/0')
    // [MISS-9]
    await group.home().user('ada').run(`gridnode job apply ${ids[0]}`)
    invariant(() => assert.equal(all[0]!.read('ran'), 'at \nat embedded.example\n'))
  },
)

t.waiting('[FORWARD-8] a killed proxy reattaches, and a finished job can run again', async () => {
  const one = directory(
    'reattach',
    `trap 'touch stop' USR1; echo run >>ran; echo started; ${waits}; echo ended`,
    'kim',
  )
  const { side, free } = await fullPartition()
  const id = await one.submit(`-p ${side},grid -t 10 -o out`)
  await one.untilOutput('started')
  await free()
  await one.run(`kill -9 $(cut -d '' -f 1 ${one.spool}/${id}/start)`)
  await one.untilReattached(id)
  await one.run(`kill -9 $(cat ${one.spool}/agent); scancel -b -s USR1 ${id}`)
  await one.until(id, /^COMPLETED/)
  invariant(() => assert.equal([one.read('ran'), one.read('out')], ['run\n', 'started\nended\n']))
  await one.run(`scontrol requeue ${id}`)
  await one.until(id, /^COMPLETED/)
  invariant(() => assert.equal(one.read('ran'), 'run\nrun\n'))
})

t.waiting('[FORWARD-7] the daemon cancels a job whose proxy and agent are gone', async () => {
  const one = directory('orphan', `echo started; ${waits}`, 'lee')
  const id = await one.submit('-p grid -t 10 -o out --no-requeue')
  await one.untilOutput('started')
  await one.run(`kill -9 $(cut -d '' -f 1 ${one.spool}/${id}/start) $(cat ${one.spool}/agent)
    scancel ${id} || :`)
  await eventually(async () => (await one.status(id)).state === 'cancelled')
  const { proxy } = await one.status(id)
  assert.equal([proxy?.id, proxy?.returnedBecause], [id, undefined])
})

t.waiting(
  '[FORWARD-6] [FORWARD-9] a timeout at the other site is TIMEOUT, with the files and one warning',
  async () => {
    const one = directory(
      'timeout',
      `#SBATCH --signal=B:USR1@40\ntrap 'echo warned >>log' USR1; printf '\\0' >partial; ${waits}`,
    )
    const id = await one.submit('-p grid -t 1 -o out')
    await one.until(id, /gridnode: ran at/)
    await one.until(id, /^TIMEOUT/)
    assert.equal([one.exists('partial'), one.read('log')], [true, 'warned\n'])
    assert.equal(await one.run(`squeue -h -t all -j ${id} -o %l`), '1:00')
  },
)

t.together('[FORWARD-1] [FORWARD-9] a job with another group runs at home', async () => {
  const one = directory('group', 'touch made')
  const id = await one.run(
    "sg lab -c 'sbatch --parsable -p grid --no-requeue --comment mine job.sh'",
  )
  await one.until(id, /^COMPLETED main mine; gridnode: it stays at home: .*primary group; submit/)
  assert.equal(
    await one.run(`stat -c %G made; squeue -h -t all -j ${id} -O Requeue:/,RestartCnt:`),
    'lab\n0/0',
  )
})

t.together(
  "[FORWARD-8] [FORWARD-9] a requeued job reattaches, and keeps another writer's output",
  async () => {
    const one = directory(
      'shared',
      `trap 'touch stop' USR1; echo run >>ran; echo started; ${waits}; echo ended`,
    )
    const { side, free } = await fullPartition()
    const id = await one.submit(`-p ${side},grid -t 10 -o out`)
    await one.untilOutput('started')
    await free()
    await one.run(`scontrol requeue ${id}`)
    await one.untilReattached(id)
    await one.run(`echo other >>out; scancel -b -s USR1 ${id}`)
    await one.until(id, /^COMPLETED grid-proxy gridnode: ran at/)
    invariant(() => assert.equal(one.read('ran'), 'run\n'))
    assert.match(one.read('out'), /^other\n.*entire output follows\nstarted\nended\n$/s)
  },
)

t.together(
  '[FORWARD-8] a job keeps the Requeue flag that its owner sets during the run',
  async () => {
    const one = directory('flag', `trap 'touch stop' USR1; echo started; ${waits}`)
    const id = await one.submit('-p grid -t 10 -o out --no-requeue -J changeable')
    await one.untilOutput('started')
    await one.run(`scontrol update JobId=${id} Requeue=1; scontrol requeue ${id}`)
    await one.untilReattached(id)
    await one.run(`scancel -b -s USR1 ${id}`)
    await one.until(id, /^COMPLETED/)
    assert.equal(await one.run(`squeue -h -t all -j ${id} -O Requeue`), '1')
  },
)

t.waiting('[FORWARD-4] a job is forwarded although its owner has used up the quotes', async () => {
  const max = group.home().user('max')
  const one = directory('burst', 'true', 'max')
  await max.run('gridnode status')
  const key = toHex(openKey(max.path('.config/gridnode/user.key')).publicKey)
  const job = unshape({ ...jobWith({ place: 'home' }).document, user: 'max', key })
  const quote = () => group.home().client.call('POST /v1/quotes', { body: { job } })
  // On a busy machine, one request at a time is slower than the limit.
  await eventually(async () => {
    const burst = await Promise.allSettled(Array.from({ length: 120 }, quote))
    return burst.some((one) => one.status === 'rejected' && /rate limit/.test(one.reason.message))
  })
  const id = await one.submit('-p grid -t 5 -a 1-6')
  await one.until(id, /^(COMPLETED grid.*\n?){6}$/)
  assert.equal(await one.run(`squeue -h -t all -j ${id} -O RestartCnt | sort -u`), '0')
})

t.together(
  '[FORWARD-3] [FORWARD-7] a job that fits no site says so, and gridnode can cancel it',
  async () => {
    const one = directory('large', 'true')
    const id = await one.submit('-p grid -t 5 -N 2 -c 24')
    await one.until(
      id,
      /^PENDING grid gridnode: waiting: no other site can run it .*cores.*; request at most \d+ (core|node)/,
    )
    await group.home().user('ada').run(`gridnode cancel ${id}`)
    await one.until(id, /^CANCELLED/)
  },
)

t.together('[NATIVE-6] a job that its owner ends with a signal does not run again', async () => {
  const one = directory('signalled', `trap 'exit 3' USR1; echo started; ${waits}`)
  const { side, free } = await fullPartition()
  const id = await one.submit(`-p ${side},grid -t 5 -o out`)
  await one.untilOutput('started')
  await one.run(`scancel -b -s USR1 ${id}`)
  await one.until(id, /^FAILED grid-proxy/)
  await free()
})

t.together('[FORWARD-4] a job leaves although a file in its directory keeps growing', async () => {
  const one = directory('growing', 'echo $GRIDNODE_SITE')
  const writer = await one.run(
    'while echo line; do sleep 0.1; done >train.log 2>&1 </dev/null & echo $!',
  )
  for (const option of ['--requeue', '--no-requeue']) {
    await one.until(await one.submit(`-p grid -t 5 -o out ${option}`), /^COMPLETED/)
    assert.equal(one.read('out'), 'embedded.example\n')
  }
  await one.run(`kill ${writer}`)
})

t.together('[MISS-10] an exported GRIDNODE_BATCH_CHECK=off turns the recorder off', async () => {
  const one = directory('unrecorded', 'grep TracerPid /proc/self/status')
  const id = await one.run(
    'GRIDNODE_BATCH_CHECK=off GRIDNODE_SHARE=. sbatch --parsable -p grid -t 5 -o out job.sh',
  )
  await one.until(id, /^COMPLETED grid-proxy/)
  assert.match(one.read('out'), /^TracerPid:\t0$/m)
})

t.together('[HOST-1] [HOST-11] [VAR-13] a job gets the same answers as under Slurm', async () => {
  const script = `echo "\${SLURM_NTASKS-unset}"; srun -c 1 echo step; srun echo whole
    id -un; id -gn; id -Gn; whoami; python3 -c 'import os, pwd; print(pwd.getpwuid(os.getuid()).pw_dir)'
    ln ../$DATA/input linked; wc -l <linked; stat -c %h linked
    echo new >part; perl -e 'rename "part", shift' ../$DATA/final`
  const seen = []
  for (const partition of ['main', 'grid']) {
    const data = `answers-${partition}-inputs`
    const one = directory(`answers-${partition}`, script.replaceAll('$DATA', data))
    const id = await one.run(`mkdir ../${data}; echo text >../${data}/input
      sbatch --parsable -p ${partition} -t 5 -N 1 -c 2 -o out job.sh`)
    await one.until(id, new RegExp(`^COMPLETED.${partition}`))
    seen.push(await one.run(`cat out ../${data}/*; stat -c %h linked`))
  }
  assert.equal(seen[1], seen[0])
})

/** Returns the output under plain Slurm and through overflow, and the comment of the second job. */
async function compared(name: string, setup: string, script: string) {
  const [outputs, comments] = [[], []] as string[][]
  for (const partition of ['main', 'grid']) {
    const one = directory(`${name}-${partition}`, script)
    const id = await one.run(`${setup}
      SHELL=/bin/bash sbatch --parsable -p ${partition} -t 5 -o out job.sh`)
    // The final comment follows the end of the proxy.
    await one.until(id, partition === 'main' ? /^COMPLETED/ : /^COMPLETED.*(ran at|returned)/)
    outputs!.push(await one.run('cat out; ls -R; cksum big 2>&1; true'))
    comments!.push(await one.run(`squeue -h -t all -j ${id} -o %k`))
  }
  assert.equal(outputs![1], outputs![0])
  return comments![1]!
}

t.together('[HOST-2] a job has the shell and the times of links of its home', async () => {
  const setup = `ln -s job.sh old; ln -s job.sh new; touch -h -d 2020-01-01 old
    yes | head -c 3000000 >big; touch -d 2020-01-01 big`
  const script = `echo $SHELL $ENVIRONMENT; stat -c %Y old; find . -type l -mtime +30 -delete
    printf X | dd of=big conv=notrunc status=none; touch -d 2020-01-01 big`
  assert.match(await compared('times', setup, script), /ran at/)
})

t.together(
  "[HOST-10] times travel to the nanosecond, and archives equal the home's apart from their ids",
  async () => {
    const setup = `mkdir -p in/sub kept; echo >in/sub/a; echo >kept/k; yes | head -c 3000000 >in/big
    chmod g+s in/sub; echo >aged; ln -s a in/sub/l; touch -h -d @1700000000.123456789 in/sub/l
    touch -d @1700000000.123456789 in/sub/a in/big in/sub in kept/k kept`
    const script = `tar cf - --sort=name --owner=0 --group=0 in kept | cksum
    stat -c '%n %a %.9Y' in in/big in/sub in/sub/a; touch -r in aged
    cp -a in copy; echo new >kept/k; mkdir made; echo >made/f; sleep 0.1; touch stamp`
    assert.match(await compared('exact', setup, script), /ran at/)
    const after = `stat -c '%n %.9Y' copy copy/big copy/sub copy/sub/a kept aged copy/sub/l; test -g copy/sub || echo no setgid; find made -newer stamp`
    const times = ['copy', 'copy/big', 'copy/sub', 'copy/sub/a', 'kept', 'aged', 'copy/sub/l'].map(
      (one) => `${one} 1700000000.123456789`,
    )
    for (const partition of ['main', 'grid'])
      assert.equal(
        (await directory(`exact-${partition}`, script).run(after)).trim(),
        times.join('\n'),
      )
  },
)

t.together(
  '[HOST-10] [HOST-12] a job that lists extended attributes returns to unchanged times',
  async () => {
    const setup = `mkdir old; touch -d @1700000000 old; touch plain tagged
    python3 -c 'import os; os.setxattr("tagged", "user.sum", b"1")'`
    const script = (file: string) =>
      `stat -c %Y old; echo >old/result; python3 -c 'import os; print(os.listxattr("${file}"))'`
    assert.match(await compared('listed-plain', setup, script('plain')), /ran at/)
    assert.match(
      await compared('listed-tagged', setup, script('tagged')),
      /extended attribute of \S*tagged,/,
    )
  },
)

t.together(
  '[HOST-10] a file that a job replaces with an equal one leaves its hard links',
  async () => {
    const script = 'cp -p b t; mv t b'
    assert.match(await compared('unlinked', 'echo 1 >a; ln a b', script), /ran at/)
    assert.equal(await directory('unlinked-grid', script).run('echo 2 >>b; cat a'), '1')
  },
)

t.together(
  '[MISS-3] a job returns if it lists a name that is not UTF-8, or reads its own log',
  async () => {
    const setup = `echo 1 >a.txt; echo 2 >"$(printf 'm\\374.txt')"`
    assert.match(await compared('latin', setup, 'cat *.txt'), /returned/)
    const one = directory('own-log', 'echo WARN; echo x >>out; grep -c WARN out >count; echo end')
    const id = await one.run(
      'echo earlier >out; sbatch --parsable -p grid -t 5 -o out --open-mode=append job.sh',
    )
    await one.until(id, /^COMPLETED.*returned.*its output file out/)
    // A slow run has already appended its output, which stays in the file above a note.
    const hasDiscarded = /WARN\n[^]*another site that was discarded/.test(one.read('out'))
    assert.equal(one.read('count'), hasDiscarded ? '2\n' : '1\n')
  },
)

t.together('[HOST-16] a job returns if it depends on the hard links of an input', async () => {
  for (const [name, script] of [
    ['moved', 'mv a c; echo new >>c'],
    ['removed', 'echo new >>a; cat b; rm a b'],
  ])
    assert.match(
      await compared(`links-${name}`, 'echo old >a; ln a b', script!),
      /returned.*hard link/,
    )
})

t.together('[HOST-13] a job returns if it could write where its owner cannot', async () => {
  const setup = 'mkdir raw; echo >raw/r; chmod 555 raw'
  for (const [name, script] of [
    ['removal', 'rm -f raw/r 2>/dev/null; ls raw'],
    ['probe', 'touch raw/probe 2>/dev/null && rm raw/probe; echo $?'],
    ['test', '[ -w raw ]; echo $?'],
  ])
    assert.match(await compared(name!, setup, script!), /could write to \S+raw, which you cannot/)
})

t.together('[HOST-14] a job that is submitted through a link climbs along it', async () => {
  const setup = `P=$PWD; mkdir -p real/run named; echo real >real/params; echo named >named/params
    ln -s ../real/run named/sample; cp job.sh real/run; ln -s real/run/out out; cd named/sample`
  await compared('logical', setup, 'basename $PWD; cd ..; cat params; echo >result')
  const linking = 'basename $PWD; ln -s $PWD/job.sh made; cmp made job.sh; echo $XDG_DATA_HOME'
  const exported = `${setup}; export XDG_DATA_HOME=$HOME/data`
  assert.match(await compared('logical-link', exported, linking), /ran at/)
})

t.together('[HOST-17] links keep their text', async () => {
  const setup = `echo x >x; ln -s $PWD/x link; ln -s ../$(basename $PWD)/x up
    ln -s $PWD $PWD.via; ln -s $PWD.via/x via`
  const script = `readlink link up via | sed s/-main//\\;s/-grid//; mkdir done copies
    cp -a link copies; cat copies/link up via; mv link done`
  assert.match(await compared('texts', setup, script), /ran at/)
  assert.equal((await directory('texts-grid', script).run('cat done/link')).trim(), 'x')
})

t.together('[HOST-10] a relative link to another directory of the job returns', async () => {
  const script =
    'mkdir -p $HOME/linked; echo kept >$HOME/linked/file; ln -sr $HOME/linked/file made'
  assert.match(await compared('relative', 'true', `${script}; readlink made`), /ran at/)
})

t.together("[HOST-13] a job changes other users' files only as its owner could", async () => {
  const cases = [
    ['sticky', 'mv sticky/a . 2>/dev/null; echo $?', /returned/],
    ['append', '(echo more >>open/own) 2>/dev/null; echo $?', /returned/],
    ['rewrite', '(echo new >open/own) 2>/dev/null; echo $?', /returned/],
    ['mode', 'chmod o-r open/a 2>/dev/null; echo $?', /returned/],
    ['touch', 'touch open/a', /returned/],
    ['shared', 'echo new >open/a', /ran at/],
    ['log', 'echo more >>sticky/a', /ran at/],
    ['link', 'rm sticky/mine; ls sticky', /ran at/],
  ] as const
  for (const [name, script, outcome] of cases) {
    const seen = []
    for (const partition of ['main', 'grid']) {
      const one = directory(`foreign-${name}-${partition}`, script)
      const path = (await one.run('mkdir -m 777 data; pwd')).trim()
      await group.home().user('root').run(`cd ${path}/data; mkdir -m 1777 sticky; mkdir -m 777 open
        echo old | tee sticky/a open/a >open/own; chmod 666 */a; chmod 644 open/own; chown -R bob *`)
      const id = await one.run(`cd data; cp ../job.sh .; ln -s a sticky/mine
        sbatch --parsable -p ${partition} -t 5 -o out job.sh`)
      await one.until(
        id,
        partition === 'main' ? /^COMPLETED/ : new RegExp(`^COMPLETED.*${outcome.source}`),
      )
      seen.push(await one.run(`cd data; cat out */*; find . -type f -printf '%p %u %m\\n' | sort`))
    }
    assert.equal(seen[1], seen[0], name)
  }
})
