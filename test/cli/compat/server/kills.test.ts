// Kills the command server or its client at each step of a submission: at each request to the daemon,
// and in Slurm's sbatch. The step itself sends the signal, so no case depends on timing.

import { rmSync } from 'node:fs'
import { assert, invariant, suite, type Context } from '../../../harness.ts'
import { openServerRig } from './server-rig.ts'

const t = suite('a submission through the command server')
const slurmSteps = ['started', 'accepted', 'printed']
const submitted = 'Submitted batch job 7\n'

async function killAtEachStep(ctx: Context, victim: 'server' | 'client') {
  const rig = await openServerRig(ctx)
  const submit = async (step: string | number) => {
    await rig.run('sinfo')
    const [server] = rig.servers()
    assert.ok(server)
    rig.node.asked.length = 0
    const STEP = `[ $step != ${step} ] || kill -KILL ${victim === 'server' ? server : '$PPID'}`
    const { child, ran } = rig.start('exec sbatch job.sh', { STEP })
    rig.hooks.onRequest = () => {
      if (rig.node.asked.length - 1 === step)
        process.kill(victim === 'server' ? server : child.pid!, 'SIGKILL')
    }
    const result = await ran
    await rig.stopServers()
    rig.hooks.onRequest = () => {}
    // Clients would not replace a killed server for a minute.
    for (const path of rig.sockets()) rmSync(path)
    const paths = rig.node.asked.map(({ path }) => path)
    const registrations = paths.filter((path) => path === '/v1/native-jobs').length
    invariant(() => assert.ok(registrations <= 1 && !paths.includes('/v1/jobs'), paths.join()))
    return { ...result, step, paths, registrations, jobs: rig.take('queue').length }
  }
  const { paths, out, jobs, registrations } = await submit('none')
  assert.equal(
    [out, jobs, registrations, rig.take('parents')],
    [submitted, 1, 1, ['client', 'client']],
  )
  const registration = paths.indexOf('/v1/native-jobs')
  assert.ok(registration > 0, 'the server asks the daemon before it submits')
  const results = []
  for (const step of [...paths.keys(), ...slurmSteps]) {
    const isEarly = typeof step === 'number' && step < registration
    results.push({ ...(await submit(step)), isEarly })
  }
  return results
}

t('if the server is killed, the job is submitted once and its ID is printed', async (ctx) => {
  for (const { step, isEarly, code, out, err, jobs, registrations } of await killAtEachStep(
    ctx,
    'server',
  )) {
    invariant(() => assert.equal([code, out, jobs], [0, submitted, 1], `${step}: ${err}`))
    if (isEarly) assert.equal([err, registrations], ['', 1], `${step}`)
    else assert.match(err, 'the job is queued, but may not be known to gridnode')
  }
})

t('if the client is killed, only a command that has started submits the job', async (ctx) => {
  for (const { step, isEarly, code, out, jobs, registrations } of await killAtEachStep(
    ctx,
    'client',
  )) {
    invariant(() => assert.equal([code, jobs], [-1, isEarly ? 0 : 1], `${step}`))
    if (isEarly) assert.equal([out, registrations], ['', 0], `${step}`)
  }
})
