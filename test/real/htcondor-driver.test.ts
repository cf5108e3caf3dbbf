// Tests behavior that only a real HTCondor shows, and the part of the common driver suite that accounts/
// does not cover. HTCondor rejects jobs of root, so as root the file runs again as another user.

import { existsSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import type { Driver, EndedTask, Submission } from '../../node/scheduler/driver.ts'
import type { HtcondorConfig } from '../../node/scheduler/htcondor/driver.ts'
import { detectSchedulers } from '../../node/site/detect-scheduler.ts'
import { assert, eventually, type Context } from '../harness.ts'
import { driverSuite } from '../suites/driver.ts'
import { coveredByAccounts, readOutput } from './batch-rig.ts'
import { clusterSuite } from './cluster-suite.ts'
import { allEnded, never, started } from './drills.ts'
import { htcondorBin } from './htcondor-cluster.ts'
import { asOrdinaryUser, openCluster, prepare, type Rig } from './htcondor-rig.ts'

/** Configures a machine that suspends some jobs for its owner, and enforces their memory limit. */
const configuration = [
  'use POLICY : HOLD_IF_MEMORY_EXCEEDED',
  'SOLVER_LIMIT = 3',
  'POLLING_INTERVAL = 1',
  'WANT_SUSPEND = TARGET.Visited =?= True',
  'SUSPEND = TARGET.Visited =?= True && TotalTimeClaimedSuspended =?= undefined',
  'CONTINUE = time() - EnteredCurrentActivity > 5',
]

asOrdinaryUser(import.meta.filename, register)

function register(): void {
  const { t, borrow } = clusterSuite('htcondor driver on a real pool', (ctx) =>
    openCluster(ctx, { configuration }),
  )
  driverSuite(t, async (ctx) => prepare(ctx, await borrow(ctx)), {
    outages: false,
    except: coveredByAccounts,
  })

  const open = async (
    ctx: Context,
    changes: Partial<HtcondorConfig> = {},
  ): Promise<{ readonly rig: Rig; readonly driver: Driver }> => {
    const rig = prepare(ctx, await borrow(ctx), { graceSeconds: 1, ...changes })
    return { rig, driver: await started(ctx, await rig.open()) }
  }

  t('[GUEST-5] a pending guest job gets the priority of local jobs', async (ctx) => {
    const { rig, driver } = await open(ctx, { extraLines: ['requirements = false'] })
    const queued = { epochMs: 0, yieldSeconds: 1 }
    const guest = { ...submissionOf(rig, 'true'), guest: true as const, queued }
    const { localId } = assert.accepted(await driver.submit(guest, never))
    const priority = () => rig.cluster.command(['condor_q', localId, '-af', 'JobPrio'])
    assert.equal(await priority(), '-100\n')
    await driver.query(never)
    assert.equal(await priority(), '0\n')
  })

  t(
    'a task is reported as stopped after condor_rm, and as lost after condor_hold and release',
    async (ctx) => {
      const { rig, driver } = await open(ctx)
      for (const [program, how, words] of [
        ['condor_rm', 'stopped', /by a user at the site/],
        ['condor_hold', 'lost', /./],
      ] as const) {
        const submission = submissionOf(rig, 'echo begun; sleep 8000')
        const { localId } = assert.accepted(await driver.submit(submission, never))
        await eventually(() => readOutput(submission, 0).stdout === 'begun\n')
        await rig.cluster.command([program, localId])
        if (program === 'condor_hold') {
          await eventually(async () =>
            (await driver.query(never)).some(
              ({ tag, status }) =>
                tag === submission.tag && status.kind === 'queued' && !status.held,
            ),
          )
          await rig.cluster.command(['condor_release', localId])
        }
        const [ended] = await allEnded(driver, submission.tag)
        assert.equal(ended?.how, how)
        assert.match(ended?.words ?? '', words)
      }
    },
  )

  t('a task whose machine shuts down is reported as lost, and is not run again', async (ctx) => {
    const { rig, driver } = await open(ctx)
    const submission = submissionOf(rig, 'echo begun; sleep 8000')
    assert.accepted(await driver.submit(submission, never))
    await eventually(() => readOutput(submission, 0).stdout === 'begun\n')
    await rig.cluster.stopStartd()
    await rig.cluster.startStartd()
    const [ended] = await allEnded(driver, submission.tag)
    assert.equal(
      [ended?.how, ended?.exitCode, ended?.words],
      ['lost', -1, 'HTCondor would have restarted the task'],
    )
    assert.equal(readOutput(submission, 0).stdout, 'begun\n')
  })

  t(
    'a job that HTCondor holds for exceeding its memory is reported as out of memory',
    async (ctx) => {
      const { rig, driver } = await open(ctx, { memoryEnforced: true })
      const hungry = submissionOf(rig, "x=$(head -c 299000000 /dev/zero | tr '\\0' a); sleep 8000")
      const resources = { ...hungry.resources, memoryBytesPerTask: 32 * 2 ** 20 }
      assert.accepted(await driver.submit({ ...hungry, resources }, never))
      const [ended] = await allEnded(driver, hungry.tag)
      assert.equal([ended?.how, ended?.exitCode], ['memory', 137])
      assert.match(ended?.words ?? '', /: memory usage exceeded request_memory$/)
    },
  )

  t('the time for which the site suspends a task is not charged', async (ctx) => {
    const { rig, driver } = await open(ctx, { extraLines: ['+Visited = true'] })
    const visited = submissionOf(rig, 'sleep 8; exit 3')
    const { localId } = assert.accepted(await driver.submit(visited, never))
    const [ended] = await allEnded(driver, visited.tag)
    const [lasted = 0, suspended = 0] = (
      await rig.cluster.command([
        'condor_q',
        localId,
        '-af',
        'RemoteWallClockTime',
        'CommittedSuspensionTime',
      ])
    )
      .split(' ')
      .map(Number)
    assert.ok(suspended >= 5, `suspended for ${suspended} s of ${lasted}`)
    assert.equal(ended?.exitCode, 3)
    assert.ok(lastedMs(ended) <= (lasted - suspended + 1) * 1_000, JSON.stringify(ended))
  })

  t('jobs that have left the queue are found in the history', async (ctx) => {
    const { rig, driver } = await open(ctx)
    const submission = submissionOf(rig, 'exit 4')
    const { localId } = assert.accepted(await driver.submit(submission, never))
    await driver.stop()
    await eventually(
      async () =>
        (await rig.cluster.command(['condor_q', localId, '-af', 'JobStatus'])).trim() === '4',
    )
    await rig.cluster.command(['condor_rm', localId])
    await rig.cluster.command(['condor_rm', '-forcex', localId])
    await eventually(
      async () =>
        (await rig.cluster.command(['condor_history', localId, '-af', 'JobStatus'])).trim() !== '',
    )
    const record = join(submission.tasks[0]!.directory, '.gridnode', `${submission.tag}.end`)
    assert.ok(existsSync(record))
    rmSync(record)
    const again = await started(ctx, await rig.open())
    const [ended] = await allEnded(again, submission.tag)
    assert.equal([ended?.how, ended?.exitCode], ['exited', 4])
  })

  t(
    "license counts come from the negotiator's limits, and an undefined limit counts as 0",
    async (ctx) => {
      const { driver } = await open(ctx, { licences: ['nosuch', 'solver'] })
      const { licences, reasons } = await driver.capacity(never)
      assert.equal(licences, [
        { name: 'nosuch', count: 0 },
        { name: 'solver', count: 3 },
      ])
      assert.equal(reasons, [
        'the HTCondor negotiator does not define NOSUCH_LIMIT; these licenses are counted as 0',
      ])
    },
  )

  t('detects the local HTCondor and generates a working config', async (ctx) => {
    const { rig } = await open(ctx)
    const PATH = `${htcondorBin}:${process.env['PATH']}`
    const environment = { ...process.env, PATH, CONDOR_CONFIG: rig.cluster.confPath }
    const {
      found: [found],
    } = await detectSchedulers(environment, 'htcondor')
    assert.equal([found?.kind, found?.capacity?.coresTotal], ['htcondor', rig.coresTotal])
  })
}

function lastedMs(ended: EndedTask | undefined): number {
  return ended ? ended.endedEpochMs - ended.startedEpochMs : -1
}

let tags = 0
function submissionOf(rig: Rig, script: string): Submission {
  return {
    tag: (++tags).toString(16).padStart(16, '0'),
    jobName: 'real',
    command: ['sh', '-c', script],
    environment: {},
    tasks: [{ taskIndex: 0, directory: rig.taskDirectory() }],
    resources: { coresPerTask: 1, memoryBytesPerTask: 64 * 2 ** 20, walltimeSeconds: 9_000 },
  }
}
