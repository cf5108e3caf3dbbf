// [PROXY-11] [PROXY-12] Tests the self-test of overflow as the owner of a job, and at a site where it
// fails. nodes.test.ts runs it with a test user.

import { assert, eventually, suite } from '../../harness.ts'
import { openCampus } from '../campus.ts'
import { setUpOverflow, slurmDirectory, verdictFile, withSlurmDaemons } from './overflow-site.ts'

const t = suite('campus: self-test of overflow')

t(
  'it passes without StateSaveLocation, for a user who has opted in, in another partition',
  async (ctx) => {
    const slurm = { partitions: ['PartitionName=side Nodes=n1,n2'] }
    const site = (
      await openCampus(ctx, {
        sites: { slurm: { slurm, modules: 'none' }, embedded: { modules: 'none' } },
      })
    ).site('slurm')
    const [root, ada] = [site.user('root'), site.user('ada')]
    // This comes first in root's PATH.
    root.write(
      '/usr/local/sbin/gridnode',
      `#!/bin/sh
[ "$(id -u)" = 0 ] || exec /usr/local/bin/gridnode "$@"
exec unshare -m sh -c 'mount -t tmpfs none ${slurmDirectory}/state && exec /usr/local/bin/gridnode "$@"' sh "$@"
`,
    )
    const overflow = await setUpOverflow(site, { hasTestUser: false })
    assert.match(overflow.printed, /warning: root cannot read the jobs in StateSaveLocation/)
    const wide = "sbatch -p side -N2 -c3 -t 60 --mem 100 --wrap 'exec sleep 1h'"
    await site.user('bob').run(`${wide}; ${wide}`)
    await ada.run(`gridnode overflow on; ${wide}`)
    await overflow.tested()
    assert.equal(
      await root.run("squeue -h -t all -S i -n gridnode-self-test -o '%u %P'"),
      'ada grid-proxy\nada side\nada grid\n',
    )
  },
)

const submitFilter = `function slurm_job_submit(job, partitions, uid)
  return job.account and slurm.SUCCESS or slurm.ESLURM_INVALID_ACCOUNT
end
function slurm_job_modify(change, job, partitions, uid)
  return uid == 0 and os.rename("/etc/root-may-modify", "/etc/root-may-modify") and slurm.SUCCESS or slurm.ERROR
end
`

t(
  "as the first job's owner, it keeps jobs at home until it passes for this version",
  async (ctx) => {
    const campus = await openCampus(ctx, {
      sites: { slurm: { slurm: { submitFilter }, modules: 'none' }, embedded: { modules: 'none' } },
    })
    const site = campus.site('slurm')
    const [root, ada, bob] = [site.user('root'), site.user('ada'), site.user('bob')]
    const overflow = await setUpOverflow(site, { hasTestUser: false })
    const shows = (command: string, pattern: RegExp) =>
      eventually(async () => {
        assert.match((await root.attempt(command)).out, pattern)
        return true
      })
    const submit = async () => {
      const id = await ada.run(
        'mkdir -p work; cd work; sbatch --parsable -A chem -p main,grid -t 5 --wrap true',
      )
      return `squeue -h -t all -o '%T %P %k' -j ${id}`
    }
    for (const _ of ['running', 'pending'])
      await bob.run("sbatch -A bio -N2 --exclusive -t 60 --wrap 'exec sleep 1h'")
    await shows('squeue -h -t R', /bob/)
    await shows('gridnode health', /overflow_self_test\s+no job leaves before[^]*first job/)

    const first = await submit()
    await eventually(() => root.read(verdictFile).includes('"failed"'))
    await shows('gridnode health', /warning overflow_self_test[^]*as ada, root cannot change/)
    await shows(first, /^PENDING main,grid \(null\)/)
    assert.equal(root.exists(`/run/gridnode-overflow/listed/${ada.uid}`), false)

    const setup = `${withSlurmDaemons} gridnode overflow setup`
    assert.match(
      await root.run(`touch /etc/root-may-modify; ${setup}`),
      /self-test failed[^]*repeats/,
    )
    await overflow.tested()
    await shows(first, /^COMPLETED grid-proxy/)
    assert.match(await root.run(setup), /warning: .*compared with Slurm's record/)

    await overflow.stop()
    root.write(verdictFile, root.read(verdictFile).replace(/(?<="slurmVersion":")[^"]+/, '21.08.8'))
    await overflow.start()
    await shows('gridnode overflow status', /no job leaves before the self-test/)
    const second = await submit()
    await shows('gridnode overflow status', /no job leaves during the self-test/)
    await shows(second, /^PENDING main,grid/)
    await overflow.stop('KILL')
    await bob.run('scancel -u bob')
    await ada.run('cd work; sbatch -A chem -p grid -t 5 --wrap true')
    await overflow.start()
    await overflow.tested()
    assert.equal(
      await ada.run('ls -d gridnode-self-test* 2>/dev/null; squeue -h -n gridnode-self-test'),
      '',
    )
    assert.equal(await bob.run('squeue -h -t all -u bob -n gridnode-self-test'), '')
  },
)
