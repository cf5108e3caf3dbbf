// Tests jobs that the cluster's own sbatch sends to the proxy partition. Plain Slurm is the reference.

import { openKey } from '../../../cli/base/user-key.ts'
import type { JobDetail } from '../../../protocol/api/jobs.ts'
import { toHex } from '../../../protocol/base/crypto.ts'
import { unshape } from '../../../protocol/base/shape.ts'
import { assert, eventually, suite } from '../../harness.ts'
import { jobWith } from '../../sim/actors/users.ts'
import { openCampus, type Campus } from '../campus.ts'
import { setUpOverflow, slurmDirectory, type OverflowSite, servicePid } from './overflow-site.ts'

let campus: Campus
let overflow: OverflowSite
const t = suite('campus: forwarded jobs')
t.before(async (ctx) => {
  // Slurm delays a requeued job until its credential has expired.
  const configuration = [`AuthInfo=socket=${slurmDirectory}/munge/socket,cred_expire=10`]
  campus = await openCampus(ctx, { sites: { slurm: { slurm: { configuration } }, embedded: {} } })
  overflow = await setUpOverflow(campus.site('slurm'))
})

function directory(cwd: string, script: string) {
  const ada = campus.site('slurm').user('ada')
  ada.write(`${cwd}/job.sh`, `#!/bin/bash\n${script}\n`)
  const run = async (line: string) => (await ada.run(`PATH=/usr/bin:/bin; ${line}`, { cwd })).trim()
  const show = (id: string) => run(`squeue -h -t all -j ${id} -O State:\\|,Partition:\\|,Comment:`)
  const read = (name: string) => ada.read(`${cwd}/${name}`)
  return {
    run,
    read,
    exists: (name: string) => ada.exists(`${cwd}/${name}`),
    submit: (options: string, args = '') => run(`sbatch --parsable ${options} job.sh ${args}`),
    until: (id: string, state: RegExp) =>
      eventually(async () => {
        assert.match(await show(id), state)
        return true
      }),
    untilOutput: (text: string) => eventually(() => read('out').includes(text)),
    spool: `/run/gridnode-overflow/users/${ada.uid}`,
  }
}

const status = (id: string) => campus.site('slurm').client.get<JobDetail>(`/v1/jobs/${id}`)
const waits = 'until [ -e stop ]; do sleep 1 & wait || :; done'

async function whileFull(work: () => Promise<void>): Promise<void> {
  const bob = campus.site('slurm').user('bob')
  await bob.run("sbatch -n 8 -o /dev/null --wrap 'sleep 900'")
  await eventually(() => bob.run('squeue -h -u bob -t running | grep .'))
  try {
    await work()
  } finally {
    await bob.run('scancel -u bob')
  }
}

/** Crashes the controller after `change`, and restarts it with the state from before. */
async function undoByCrash(change: () => Promise<unknown>): Promise<void> {
  const root = campus.site('slurm').user('root')
  await overflow.stopController()
  await root.run(`cp -a ${slurmDirectory}/state ~/saved`)
  await overflow.startController()
  await change()
  await overflow.stopController('KILL')
  await root.run(`rm -r ${slurmDirectory}/state; mv ~/saved ${slurmDirectory}/state`)
  await overflow.startController()
}

t('[FORWARD-2] [FORWARD-3] a job has the same files and exit code as under Slurm', async () => {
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
})

t('[VAR-2] steps write the same files as under Slurm', async () => {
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

t('[FORWARD-1] an array overflows, and a native afterok job sees its results', async () => {
  const one = directory(
    'array',
    'echo $SLURM_ARRAY_JOB_ID $GRIDNODE_SITE >part.$SLURM_ARRAY_TASK_ID; echo $SLURM_ARRAY_TASK_ID | tee -a log',
  )
  let [id, after] = ['', '']
  await whileFull(async () => {
    id = await one.submit('-p main,grid -t 5 -a 1-3')
    after = await one.run(`sbatch --parsable -d afterok:${id} -o all --wrap 'cat part.*; sort log'`)
    await one.until(id, /^(COMPLETED\|grid.*\n?){3}$/)
  })
  await one.until(after, /^COMPLETED\|main/)
  assert.equal(one.read('all'), `${`${id} embedded.example\n`.repeat(3)}1\n2\n3\n`)
  assert.equal(await one.run(`cat slurm-${id}_?.out`), '1\n2\n3')
})

t('[FORWARD-6] [FORWARD-7] signals arrive, and scancel returns the partial results', async () => {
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
  assert.equal([one.exists('partial'), (await status(id)).state], [true, 'cancelled'])
  assert.match(one.read('out'), /^started\nchild lives\ngot\n/)
})

t('[FORWARD-4] [FORWARD-5] a job that cannot travel, or misses a file, runs at home', async () => {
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
  await whileFull(async () => {
    for (const [at, [options]] of cases.entries())
      ids.push(await all[at]!.submit(`-p main,grid -o out ${options}`))
    for (const [at, [, , why]] of cases.entries())
      await all[at]!.until(
        ids[at]!,
        new RegExp(`^PENDING\\|[^|]*main[^|]*\\|gridnode: returned: .*${why}`),
      )
  })
  for (const [at, one] of all.entries()) {
    await one.until(ids[at]!, /^COMPLETED\|main/)
    assert.equal([one.read('ran'), one.read('out')], ['at \n', '7\n'])
  }
  assert.equal(await all[1]!.run(`squeue -h -t all -j ${ids[1]} -O Requeue:/,RestartCnt:`), '0/0')
  // [MISS-9]
  await campus.site('slurm').user('ada').run(`gridnode job apply ${ids[0]}`)
  assert.equal(all[0]!.read('ran'), 'at \nat embedded.example\n')
})

t(
  '[MISS-10] a job whose time the recorder uses up returns, and the advice turns it off',
  async () => {
    const slow = "grep -q 'TracerPid:.0' /proc/self/status || while :; do : <job.sh; done"
    const one = directory('slowed', `${slow}; echo "at $GRIDNODE_SITE" >>ran`)
    let id = ''
    await whileFull(async () => {
      id = await one.submit('-p main,grid -t 1')
      await one.until(id, /^PENDING.*returned: .*recorder.*GRIDNODE_BATCH_CHECK=off/)
      const advised = 'GRIDNODE_BATCH_CHECK=off sbatch --parsable -p main,grid -t 1 job.sh'
      await one.until(await one.run(advised), /^COMPLETED\|grid/)
    })
    await one.until(id, /^COMPLETED\|main/)
    assert.equal(one.read('ran'), 'at embedded.example\nat \n')
  },
)

t('[FORWARD-8] a killed proxy reattaches, and a finished job can run again', async () => {
  const one = directory(
    'reattach',
    `trap 'touch stop' USR1; echo run >>ran; echo started; ${waits}; echo ended`,
  )
  let id = ''
  await whileFull(async () => {
    id = await one.submit('-p main,grid -t 10 -o out')
    await one.untilOutput('started')
  })
  await one.run(`kill -9 $(cut -d '' -f 1 ${one.spool}/${id}/start)`)
  await eventually(() => one.run(`squeue -h -t running -j ${id} -O RestartCnt | grep 1`))
  await one.until(id, /^RUNNING\|grid.*running at/)
  await one.run(`kill -9 $(cat ${one.spool}/agent); scancel -b -s USR1 ${id}`)
  await one.until(id, /^COMPLETED/)
  assert.equal([one.read('ran'), one.read('out')], ['run\n', 'started\nended\n'])
  await one.run(`scontrol requeue ${id}`)
  await one.until(id, /^COMPLETED/)
  assert.equal(one.read('ran'), 'run\nrun\n')
})

t(
  '[FORWARD-8] a job reattaches although a crash of the controller has undone its requeue, and its agent is gone',
  async () => {
    const one = directory(
      'undone',
      `trap 'touch stop' USR1; echo run >>ran; echo started; ${waits}`,
    )
    const root = campus.site('slurm').user('root')
    const id = await one.submit('-p grid -t 30 -o out')
    await one.untilOutput('started')
    await undoByCrash(async () => {
      await one.run(`scontrol requeuehold ${id}`)
      await one.until(id, /^PENDING.*reattaching/)
      // The service would restart the agent for as long as it knows the job as pending.
      await root.run(`kill -STOP ${servicePid}`)
    })
    await one.run(`kill -KILL $(cat ${one.spool}/agent)`)
    await root.run(`kill -CONT ${servicePid}`)
    await eventually(() => one.run(`squeue -h -t running -j ${id} -O RestartCnt | grep 1`))
    await one.until(id, /^RUNNING\|grid.*running at/)
    await one.run(`scancel -b -s USR1 ${id}`)
    await one.until(id, /^COMPLETED/)
    assert.equal(one.read('ran'), 'run\n')
  },
)

t('[FORWARD-3] the comment shows why a signal has not arrived', async () => {
  const one = directory('outage', `trap 'touch stop' USR1; echo started; ${waits}`)
  const id = await one.submit('-p grid -t 10 -o out')
  await one.untilOutput('started')
  await one.until(id, /gridnode: running at/)
  await campus.site('slurm').stop()
  try {
    await one.run(`scancel -b -s USR1 ${id}`)
    await one.until(id, /^RUNNING\|grid-proxy\|gridnode: retrying: /)
  } finally {
    await campus.site('slurm').start()
  }
  await one.until(id, /^COMPLETED\|grid-proxy\|gridnode: ran at/)
})

t('[FORWARD-7] the daemon cancels a job whose proxy and agent are gone', async () => {
  const one = directory('orphan', `echo started; ${waits}`)
  const id = await one.submit('-p grid -t 10 -o out --no-requeue')
  await one.untilOutput('started')
  await one.run(`kill -9 $(cut -d '' -f 1 ${one.spool}/${id}/start) $(cat ${one.spool}/agent)
    scancel ${id} || :`)
  await eventually(async () => (await status(id)).state === 'cancelled')
  const { proxy } = await status(id)
  assert.equal([proxy?.id, proxy?.returnedBecause], [id, undefined])
})

t(
  '[FORWARD-6] a timeout at the other site is TIMEOUT, with the files and one warning',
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

t('[FORWARD-1] a job with another group runs at home', async () => {
  await campus.site('slurm').user('root').run('groupadd lab; usermod -aG lab ada')
  const one = directory('group', 'touch made')
  const id = await one.run(
    "sg lab -c 'sbatch --parsable -p grid --no-requeue --comment mine job.sh'",
  )
  await one.until(id, /^COMPLETED\|main\|mine; gridnode: returned: .*primary group$/)
  assert.equal(await one.run(`stat -c %G made; squeue -h -t all -j ${id} -O Requeue`), 'lab\n0')
})

t("[FORWARD-8] the output of a requeued job does not replace another writer's", async () => {
  const one = directory('shared', `trap 'touch stop' USR1; echo started; ${waits}; echo ended`)
  const id = await one.submit('-p grid -t 10 -o out')
  await one.untilOutput('started')
  await one.run(`scontrol requeue ${id}`)
  await one.until(id, /^RUNNING\|grid.*running at/)
  await one.run(`echo other >>out; scancel -b -s USR1 ${id}`)
  await one.until(id, /^COMPLETED/)
  assert.match(one.read('out'), /^other\n.*entire output follows\nstarted\nended\n$/s)
})

t('[FORWARD-8] a job keeps the Requeue flag that its owner sets during the run', async () => {
  const one = directory('flag', `trap 'touch stop' USR1; echo started; ${waits}`)
  const id = await one.submit('-p grid -t 10 -o out --no-requeue')
  await one.untilOutput('started')
  await one.run(`scontrol update JobId=${id} Requeue=1; scontrol requeue ${id}`)
  await one.until(id, /^RUNNING\|grid.*running at/)
  await one.run(`scancel -b -s USR1 ${id}`)
  await one.until(id, /^COMPLETED/)
  assert.equal(await one.run(`squeue -h -t all -j ${id} -O Requeue`), '1')
})

t('[FORWARD-8] a job does not run again if the controller loses its end', async () => {
  const root = campus.site('slurm').user('root')
  const one = directory('lost', `trap 'touch stop' USR1; echo run >>ran; echo started; ${waits}`)
  const id = await one.submit('-p grid -t 10 -o out --no-requeue')
  await one.untilOutput('started')
  await undoByCrash(() =>
    root.run(`scancel -b -s USR1 ${id}
    until squeue -h -t completed -j ${id} | grep -q .; do sleep 0.2; done`),
  )
  await eventually(() => one.run(`squeue -h -t completed -j ${id} -O RestartCnt | grep 1`))
  assert.equal([one.read('ran'), one.read('out')], ['run\n', 'started\n'])
  assert.equal(await one.run(`squeue -h -t all -j ${id} -O Requeue`), '0')
})

t('[FORWARD-8] a job returns again if the controller loses its return', async () => {
  const hidden = Buffer.from('../left').toString('hex')
  const one = directory(
    'lost-return',
    `if [ "$GRIDNODE_SITE" ]; then trap 'touch stop' USR1; echo started; ${waits}; fi
    python3 -c "print(open(bytes.fromhex('${hidden}')).read(1))"`,
  )
  await one.run('echo 7 >../left')
  let id = ''
  await whileFull(async () => {
    id = await one.submit('-p main,grid -t 30 -o out')
    await one.untilOutput('started')
    await undoByCrash(async () => {
      await one.run(`scancel -b -s USR1 ${id}`)
      await eventually(() => one.run(`test ! -e ${one.spool}/${id} && echo gone`))
    })
    await one.until(id, /^PENDING\|main\|gridnode: returned: .*it needed/)
  })
  await one.until(id, /^COMPLETED\|main/)
  assert.equal(one.read('out'), '7\n')
})

t('[FORWARD-4] a job is forwarded although its owner has used up the quotes', async () => {
  const ada = campus.site('slurm').user('ada')
  const one = directory('burst', 'true')
  await ada.run('gridnode status')
  const key = toHex(openKey(ada.path('.config/gridnode/user.key')).publicKey)
  const job = unshape({ ...jobWith({ place: 'home' }).document, user: 'ada', key })
  const quote = () => campus.site('slurm').client.call('POST /v1/quotes', { body: { job } })
  await eventually(() =>
    quote().then(
      () => false,
      (error: Error) => error.message.includes('rate limit'),
    ),
  )
  const id = await one.submit('-p grid -t 5 -a 1-6')
  await one.until(id, /^(COMPLETED\|grid.*\n?){6}$/)
  assert.equal(await one.run(`squeue -h -t all -j ${id} -O RestartCnt | sort -u`), '0')
})

t(
  "[FORWARD-2] a job is staged again from its proxy if Slurm's saved state was misread",
  async () => {
    const root = campus.site('slurm').user('root')
    const one = directory('misread', 'echo "$COLOR $1 $GRIDNODE_SITE"')
    const id = await one.submit('-H -p grid -t 5 -o out --export ALL,COLOR=red', "'a b'")
    const saved = `${slurmDirectory}/state/hash.${id.at(-1)}/job.${id}/environment`
    await campus.site('embedded').stop()
    await one.run(`scontrol release ${id}`)
    await eventually(async () => (await status(id)).proxy?.isAtHome)
    await root.run(`sed -i s/COLOR=red/COLOR=tan/g ${saved}`)
    await campus.site('embedded').start()
    await one.until(id, /^COMPLETED\|grid-proxy/)
    assert.equal(one.read('out'), 'tan a b embedded.example\n')
  },
)

t('[NATIVE-6] a job that fails early at another site runs at its home', async () => {
  const one = directory('early', 'echo "at $GRIDNODE_SITE" >>ran; [ -z "$GRIDNODE_SITE" ]')
  let id = ''
  await whileFull(async () => {
    id = await one.submit('-p main,grid -t 5 -o out')
    await one.until(id, /^PENDING\|main\|gridnode: returned: it failed at embedded/)
  })
  await one.until(id, /^COMPLETED\|main/)
  assert.equal(one.read('ran'), 'at \n')
})

t(
  '[FORWARD-3] [FORWARD-7] a job that fits no site says so, and gridnode can cancel it',
  async () => {
    const one = directory('large', 'true')
    const id = await one.submit('-p grid -t 5 -c 32')
    await one.until(id, /^PENDING\|grid\|gridnode: waiting: no other site can run it .*cores/)
    await campus.site('slurm').user('ada').run(`gridnode cancel ${id}`)
    await one.until(id, /^CANCELLED/)
  },
)

t('[NATIVE-6] a job that its owner ends with a signal does not run again', async () => {
  const one = directory('signalled', `trap 'exit 3' USR1; echo started; ${waits}`)
  await whileFull(async () => {
    const id = await one.submit('-p main,grid -t 5 -o out')
    await one.untilOutput('started')
    await one.run(`scancel -b -s USR1 ${id}`)
    await one.until(id, /^FAILED\|grid-proxy/)
  })
})

t('[FORWARD-4] a job leaves although a file in its directory keeps growing', async () => {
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
