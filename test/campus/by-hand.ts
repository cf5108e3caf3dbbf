// Starts a campus and keeps it until this process receives SIGINT or SIGTERM, for manual trials.
//
//   node test/campus/by-hand.ts DIR [PLAN]
//
// DIR gets a command for each account, such as DIR/ada@slurm. PLAN is a CampusPlan as JSON.
// SIGUSR2 restarts all daemons.

import { once } from 'node:events'
import { openCampus, type CampusPlan } from './campus.ts'
import { withContext, writeCommands } from './manual-use.ts'

const [directory, plan = '{}'] = process.argv.slice(2)
if (directory === undefined) throw new Error('usage: by-hand.ts DIR [PLAN]')

await withContext(async (ctx) => {
  const campus = await openCampus(ctx, { inPlace: true, ...(JSON.parse(plan) as CampusPlan) })
  await writeCommands(ctx, campus, directory)
  process.on('SIGUSR2', () => {
    Promise.all(campus.sites.map((site) => site.restart())).then(
      () => process.stdout.write('restarted\n'),
      (error: unknown) => process.stderr.write(`cannot restart: ${String(error)}\n`),
    )
  })
  process.stdout.write(`ready: try ${directory}/ada@SITE [COMMAND]; stop: kill ${process.pid}\n`)
  await once(ctx.signal, 'abort')
})
