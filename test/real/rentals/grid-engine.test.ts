// Rentals on a real Grid Engine cluster.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { gridEngineDriver } from '../../../node/scheduler/grid-engine/driver.ts'
import { blocks, field } from '../../../node/scheduler/grid-engine/output.ts'
import { eventually } from '../../harness.ts'
import { gridEngineMissing, startGridEngine } from '../grid-engine-cluster.ts'
import { rentalSuite, type RentalCluster } from './suite.ts'

rentalSuite('rentals: Grid Engine', async (ctx) => {
  const missing = gridEngineMissing()
  if (missing.length > 0) ctx.skip(`needs ${missing.join(', ')}`)
  const directory = ctx.tmp()
  const cluster = await startGridEngine(directory, { loadReportSeconds: 2 })
  ctx.after(() => cluster.stop())
  const command = (...argv: string[]): Promise<string> =>
    cluster.command(['env', 'TZ=UTC0', ...argv])
  // The driver adds 20 s to the time limit of each job.
  const queue = (await command('qconf', '-sq', 'main'))
    .replace(/^qname.*/m, 'qname rent')
    .replace(/^h_rt.*/m, 'h_rt 80')
  writeFileSync(join(directory, 'rent'), queue)
  await command('qconf', '-Aq', join(directory, 'rent'))
  const listed = async (): Promise<string[]> => [
    ...blocks(await command('qrstat', '-u', '*', '-xml'), 'ar_summary'),
  ]
  const reservations: RentalCluster['reservations'] = async () =>
    (await listed()).map((block) => ({
      name: field(block, 'name') ?? '',
      startEpochMs: Date.parse(`${field(block, 'start_time')}Z`),
      endEpochMs: Date.parse(`${field(block, 'end_time')}Z`),
    }))
  return {
    reservations,
    programsDirectory: cluster.programs,
    programs: ['qsub', 'qstat', 'qacct', 'qdel', 'qrsub', 'qrstat', 'qrdel', 'qhost', 'qconf'],
    submitProgram: 'qsub',
    grantCommand: /qconf -au \S+ arusers/,
    driver: (config) => gridEngineDriver({ ...config, ...cluster.config, queue: 'main' }),
    async beginEpochMs() {
      const text = await command('qstat', '-j', 'gn-*', '-xml')
      return Number(field(text, 'JB_execution_time')) * 1_000
    },
    async reserveByHand(name) {
      await command('qrsub', '-N', name, '-q', 'main', '-a', '203701010000', '-d', '600')
    },
    async submitLocalJob() {
      const options = ['-terse', '-q', 'main', '-l', 'h_rt=3600', '-o', '/dev/null', '-j', 'y']
      await command('qsub', ...options, '-N', 'local', '-b', 'y', 'sleep', '600')
      return async () => (await command('qstat', '-u', '*', '-s', 'p')).includes('local')
    },
    async clear() {
      await command('qdel', '-u', '*').catch(() => {})
      for (const block of await listed())
        await command('qrdel', field(block, 'id') ?? '').catch(() => {})
      await eventually(
        async () => `${await command('qstat', '-u', '*')}${(await listed()).join()}` === '',
      )
    },
  }
})
