// Creates a stopped site with many jobs of 500 users, which the daemon's own code generates.

import { join } from 'node:path'
import { init } from '../../node/site/enroll.ts'
import { start } from '../../node/start.ts'
import { createLogger } from '../../node/system/logger.ts'
import { eventually } from '../harness.ts'
import { newIdentity, siteName } from '../node/api/revoked-callers.ts'
import { addJob, servicesOf } from '../scale/fill-site.ts'

export const users = Array.from({ length: 500 }, (_, at) => newIdentity(`user${at}`))

/** Returns the id of the oldest job. */
export async function generateSite(
  directory: string,
  state: string,
  jobs: number,
): Promise<string> {
  await init({ directory, site: siteName, found: 'bench', scheduler: 'none', listen: [], set: {} })
  const logger = createLogger({
    sink: process.stderr,
    level: 'warn',
    readable: true,
    linesPerSecondMax: 10,
  })
  const daemon = await start({ directory, logger })
  const node = await servicesOf(() => ({ socketPath: join(directory, 'node.sock') }))
  const oldest = addJob(node, users[0]!, state)
  for (let at = 1; at < jobs; at++) {
    addJob(node, users[at % users.length]!, state)
    while (at % 500 === 0 && !node.loop.idle())
      await new Promise((resolve) => setTimeout(resolve, 1))
  }
  await eventually(
    () => node.loop.idle() && (state === 'open' || node.tables.get('jobs')!.size <= 1_100),
  )
  await daemon.stop()
  return oldest
}
