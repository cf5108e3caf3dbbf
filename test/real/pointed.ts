// Runs the common driver suite on an existing scheduler. An environment variable names a directory
// that its nodes share, and the scheduler's commands are in the PATH.
//
//   GRIDNODE_TEST_PBS=/shared/tmp node_modules/.bin/node test/node/scheduler/pbs/driver.test.ts
//
// The suite needs exclusive use of the cluster: it requests all resources, and waits for them.

import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import type { SchedulerDialect } from '../../node/scheduler/batch/dialect.ts'
import { BatchDriver, type BatchConfig } from '../../node/scheduler/batch/driver.ts'
import { readOutput } from '../fakes/batch-commands/rig.ts'
import { driverSuite } from '../suites/driver.ts'

const never = new AbortController().signal

/**
 * Registers the suite if the variable is set. `holdsOnlyWhole` has the same meaning as in the rig.
 */
export function pointedAt(
  variable: string,
  dialect: (config: BatchConfig) => SchedulerDialect,
  options: { readonly holdsOnlyWhole?: true } = {},
): void {
  const shared = process.env[variable]
  if (shared === undefined) return
  driverSuite(
    `driver: ${variable}`,
    async (ctx) => {
      const root = mkdtempSync(join(shared, 'gridnode-'))
      ctx.after(() => rmSync(root, { recursive: true, force: true }))
      const config: BatchConfig = {
        stateDirectory: join(root, 'state'),
        graceSeconds: 300,
        worklifeSeconds: 60,
      }
      const open = async (): Promise<BatchDriver> => {
        const driver = new BatchDriver(dialect(config), config)
        await driver.start()
        return driver
      }
      const looking = await open()
      const { coresTotal } = await looking.capacity(never)
      await looking.stop()
      let made = 0
      return {
        open,
        coresTotal,
        coresTooMany: 1_000_000,
        output: readOutput,
        ...options,
        taskDirectory() {
          const directory = join(root, `task ${made++}'s`)
          mkdirSync(directory)
          return directory
        },
        // Queries to an existing scheduler are not counted.
        queriesAsked: () => 0,
      }
    },
    { outages: false },
  )
}
