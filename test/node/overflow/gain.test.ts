// Tests which runs the overflow service reports for the gain.

import { openRunReports } from '../../../node/overflow/service/gain.ts'
import type { UnnamedRun } from '../../../node/overflow/service/market.ts'
import { hasEnded, type QueuedJob } from '../../../node/overflow/service/slurm.ts'
import { nowSeconds, type Service } from '../../../node/overflow/service/state.ts'
import { assert, suite } from '../../harness.ts'
import { queued } from './queue-rows.ts'

const t = suite('the runs that overflow reports')

const job = (id: number, State: string, more: Parameters<typeof queued>[0] = {}) =>
  queued({ JobID: String(id), State, StartTime: '1100', EndTime: '1200', ...more })

t(
  '[GAIN-3] each start and end is reported once, and only the last run of a job is final',
  async () => {
    let [sent, isDown]: [UnnamedRun[], boolean] = [[], false]
    const service = {
      hasDaemon: true,
      settings: { partition: 'grid' },
      records: { proxies: new Map([[4, { homes: ['grid', 'gpu'] }]]) },
      market: {
        async reportRuns(runs: UnnamedRun[]) {
          if (isDown) throw new Error('down')
          sent.push(...runs)
        },
      },
    } as unknown as Service
    const pass = openRunReports(service)
    const report = async (...all: QueuedJob[]) => {
      const jobs = all.filter((one) => !hasEnded(one))
      service.queue = { ...service.queue, at: nowSeconds(), jobs, ended: all.filter(hasEnded) }
      sent = []
      await pass().catch(() => undefined)
      return sent.map(({ id, kind, partition, home, endEpochMs, isFinal }) =>
        [id, kind, partition, home, endEpochMs && 'ended', isFinal].filter(Boolean).join(' '),
      )
    }
    const guest = {
      Name: 'gn-0123456789abcdef',
      Comment: 'gridnode 0123456789abcdef eve@b.example x',
    }
    const lasting = [
      job(4, 'RUNNING', { Partition: 'grid-proxy' }),
      job(5, 'COMPLETED', guest),
      job(6, 'PENDING'),
      job(7, 'CANCELLED', { EndTime: '1100' }),
      job(8, 'COMPLETED', { Name: 'gridnode-self-test' }),
    ]
    assert.equal(await report(...[1, 2, 3].map((id) => job(id, 'RUNNING')), ...lasting), [
      '1 job main',
      '2 job main',
      '3 job main',
      '4 proxy gpu',
      '5 daemon main b.example ended 1',
    ])
    assert.equal(await report(...[1, 2, 3].map((id) => job(id, 'COMPLETING')), ...lasting), [])
    const later = [job(1, 'FAILED'), job(2, 'PENDING'), ...lasting]
    isDown = true
    await report(...later)
    isDown = false
    assert.equal(await report(...later), [
      '1 job main ended 1',
      '2 job main ended',
      '3 job main ended 1',
    ])
    assert.equal(await report(...later), [])
  },
)
