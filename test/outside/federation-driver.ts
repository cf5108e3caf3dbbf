// Runs the driver conformance suite on the driver of a gateway site, against a real daemon.

import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import type { ClientRequest } from 'node:http'
import { join } from 'node:path'
import type { Submission } from '../../node/scheduler/driver.ts'
import { FederationDriver } from '../../node/scheduler/federation/driver.ts'
import { gridnodeAs } from '../e2e/command.ts'
import { openFederation } from '../e2e/federation.ts'
import { assert, type Context } from '../harness.ts'
import type { DriverRig } from '../suites/driver-rig.ts'
import { driverSuite } from '../suites/driver.ts'

const coresTotal = 4

/**
 * The suite ends a task through a file in its directory, but this task has only a copy of that
 * directory.
 */
class ReleasingDriver extends FederationDriver {
  override submit(submission: Submission, signal: AbortSignal) {
    const go = `[ -e ${submission.tasks[0]?.directory}/go ]`
    const command = submission.command.map((word) => word.replace('[ -e go ]', go))
    return super.submit({ ...submission, command }, signal)
  }
}

async function openRig(ctx: Context): Promise<DriverRig> {
  const set = { 'api.remote': 'true', 'market.queue_ahead': '4.0' }
  const federation = await openFederation(ctx, {
    sites: [{ name: 'b.example', cores: coresTotal, set }],
  })
  const site = federation.site('b.example')
  const folder = ctx.tmp()
  const added = await gridnodeAs(site, ['token', 'add', 'gateway', '--may', 'all'], {
    user: 'gateway',
    folder,
  })
  assert.equal(added.code, 0, added.err)
  const tokenPath = join(folder, 'token')
  writeFileSync(tokenPath, added.out, { mode: 0o600 })
  let [directories, queries] = [0, 0]
  const count = (message: unknown): void => {
    if ((message as { request: ClientRequest }).request.path.includes('state=open')) queries++
  }
  subscribe('http.client.request.start', count)
  ctx.after(() => void unsubscribe('http.client.request.start', count))
  return {
    async open() {
      const driver = new ReleasingDriver({
        stateDirectory: join(folder, 'state'),
        tokenPath,
        proxy: '',
        site: 'gw.example',
        federation: 'another',
        require: '',
        taskBudget: 10n ** 8n,
        coreHourMax: undefined,
        startWithinSeconds: 3_600,
        resultBytesMax: () => 2 ** 30,
        pollMs: 1_000,
      })
      await driver.start()
      return driver
    },
    taskDirectory() {
      const directory = join(folder, `task-${directories++}`)
      mkdirSync(directory)
      return directory
    },
    output({ tasks }, taskIndex) {
      const { directory } = tasks.find((task) => task.taskIndex === taskIndex)!
      const read = (name: string): string => {
        const path = join(directory, '.gridnode', name)
        return existsSync(path) ? readFileSync(path, 'utf8') : ''
      }
      return { stdout: read('stdout'), stderr: read('stderr') }
    },
    queriesAsked: () => queries,
    outage: { begin: () => site.kill(), end: () => site.start() },
    coresTotal,
    coresTooMany: 64,
  }
}

// These tests need signals, or the files of a task while it runs.
const except =
  /directory inaccessible|only to the specified array task|save its data when the task is cancelled/
driverSuite('federation driver', openRig, { outages: true, except })
