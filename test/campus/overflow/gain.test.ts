// Tests `gridnode billing gain` with jobs that leave, return and stay.
// group: overflow-service

import type { GainResponse } from '../../../protocol/api/gain.ts'
import type { ReportResponse } from '../../../protocol/api/report.ts'
import { assert, eventually } from '../../harness.ts'
import type { CampusSite } from '../campus.ts'
import { plainGroup as group } from './groups.ts'
import { occupyMain } from './native-jobs.ts'
import { jobShows } from './queue-view.ts'

const t = group.suite('campus: the gain')

const asAdmin = (line: string, site = group.home()) => site.user('gridnode').run(line)
const gainAt = async (site: CampusSite, user: string) =>
  JSON.parse(await site.user(user).run('gridnode billing gain --json')) as GainResponse

t.alone('[GAIN-1] the report, the bill and the metrics agree with what the jobs did', async () => {
  const [home, fay] = [group.home(), group.home().user('fay')]
  const submit = async (name: string, options: string, script: string, compat?: 'slurm') => {
    fay.write(`${name}/job.sh`, `#!/bin/bash\n${script}\n`)
    const line = `cd ~/${name}; sbatch --parsable -J ${name} -t 5 --mem 100 ${options} job.sh`
    return (await fay.run(line, compat ? { compat } : {})).trim()
  }
  const free = await occupyMain(home)
  const [left, returned] = await Promise.all([
    submit('left', '-p main,grid -c 2', 'sleep 3'),
    submit('returned', '-p main,grid', '[ -z "$GRIDNODE_SITE" ] || { sleep 2; exit 1; }'),
    submit('kept', '-p main,grid -i /etc/passwd', 'true'),
    submit('plain', '-p main -a 1-2', 'true'),
  ])
  await jobShows(home, left, /^COMPLETED/)
  await jobShows(home, returned, /^PENDING.*returned/)
  await free()
  await jobShows(home, returned, /^COMPLETED/)
  await submit('native', '-p main -W', 'true', 'slurm')

  const counts = ({ total }: GainResponse) => [total.leftJobs, total.returnedJobs, total.stayedJobs]
  await eventually(async () => counts(await gainAt(home, 'fay')).join() === '1,1,4', {
    timeoutSeconds: 60,
  })
  await group.overflow().stop()
  await home.restart()
  await group.overflow().start()
  await eventually(async () =>
    /^gridnode_overflow_proxies 0$/m.test(await asAdmin('gridnode admin metrics')),
  )
  const own = await gainAt(home, 'fay')
  assert.equal([own.user, counts(own), own.total.estimatedJobs], ['fay', [1, 1, 4], 1])
  assert.ok(own.total.savedSeconds > 0 && own.total.savedSeconds < own.total.savedSecondsHigh)

  const bill = `gridnode billing report --user fay --site ${group.host().name} --by job`
  const { by, rows, total } = JSON.parse(await asAdmin(`${bill} --json`)) as ReportResponse
  const billed = (name: string) => rows.find(({ of }) => of[by.indexOf('name')] === name)!
  assert.ok(billed('left').coreSeconds >= 6 && billed('returned').coreSeconds >= 2)
  assert.equal(
    [own.total.sentCoreSeconds, own.total.discardedCoreSeconds, total.discardedSeconds],
    [total.coreSeconds, billed('returned').coreSeconds, billed('returned').coreSeconds],
  )
  assert.match(await asAdmin(bill), /DISCARDED[^]*returned .* 100 %/)
  assert.match(
    await fay.run('gridnode billing gain'),
    /^fay at [^]*Stayed +67%, 4 jobs\n[^]*saved +about/,
  )
  assert.match((await fay.attempt('gridnode billing gain --user ada')).err, /only an administrator/)

  const [site, host] = [await gainAt(home, 'gridnode'), await gainAt(group.host(), 'gridnode')]
  assert.ok(site.user === undefined && site.total.stayedJobs > own.total.stayedJobs)
  assert.ok(host.total.hostedJobs >= 2 && host.total.hostedCoreSeconds >= total.coreSeconds)
  const metrics = await asAdmin('gridnode admin metrics')
  assert.match(metrics, `gridnode_gain_jobs_total{outcome="returned"} ${site.total.returnedJobs}\n`)
})
