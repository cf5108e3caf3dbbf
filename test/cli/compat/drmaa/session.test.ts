// Tests the job queries of a DRMAA client, and how many requests to the daemon they cause.

import type { Context } from '../../../../cli/base/command.ts'
import { unreachable } from '../../../../cli/base/failure.ts'
import { drmaaSession } from '../../../../cli/compat/drmaa/session.ts'
import { assert, suite } from '../../../harness.ts'
import { rows } from '../batch/rows.ts'

const t = suite('DRMAA session')

t(
  'queries the daemon once for a finished array, and on every call for unfinished jobs',
  async (ctx) => {
    const [open, ended] = ['ea', 'eb'].map((end) => rows.find(({ job }) => job.endsWith(end))!)
    const [task] = ended!.taskRows
    const array = {
      ...ended!,
      array: true,
      taskRows: [1, 2, 3].map((number) => ({
        ...task!,
        task: number,
        exitCode: number - 1,
        state: number > 1 ? 'failed' : 'done',
      })),
    }
    const asked: string[] = []
    const answers: string[] = []
    const questions = [
      'wait\t1003_1',
      'wait\t1003_3',
      'wait\t1003_4',
      'ps\t1003',
      'ps\t1002',
      'wait\t1002',
      'synchronize\tkeep\t1003_2\t1003_1',
      'wait\t1003_1',
      'synchronize\tdispose\t1003_2',
      'wait\t1003_2',
    ]
    const context = {
      terminal: {
        env: { HOME: ctx.tmp() },
        out: { write: async (text: string) => void answers.push(text) },
        keyboard: {
          onBytes(bytes: (some: Uint8Array) => void, end: () => void) {
            bytes(Buffer.from(`${questions.join('\n')}\n`))
            end()
          },
        },
      },
      client: () => ({
        bytes: () => [],
        tolerates: async () => false,
        call: async (_: string, { query: { jobs } }: { query: { jobs: string } }) => {
          asked.push(jobs)
          return [open!, array].filter(({ job }) => jobs.includes(job))
        },
      }),
    } as unknown as Context
    assert.equal(await drmaaSession('slurm')(context), 0)
    assert.equal(
      answers.map((line) => line.trim().split('\t').slice(0, 3)),
      [
        ['0', '1003_1', '256'],
        ['0', '1003_3', '258'],
        ['18', 'job 1003_4 not found'],
        ['0', '64'],
        ['0', '32'],
        ['23', 'the job has not finished yet'],
        ['0'],
        ['18', 'job 1003_1 was already reaped'],
        ['0'],
        ['18', 'job 1003_2 was already reaped'],
      ],
    )
    assert.equal(asked, [array.job, open!.job, open!.job])
  },
)

t(
  'drmaa_wait continues during a daemon outage, and fails when the outage limit expires',
  async (ctx) => {
    const codes: string[] = []
    const tolerated = [true, true, false]
    const requests = 'wait\t1003\nsynchronize\tkeep\t1003\nps\t1003\nwait\t1003\n'
    const context = {
      terminal: {
        env: { HOME: ctx.tmp() },
        out: { write: async (text: string) => void codes.push(text.split('\t')[0]!) },
        keyboard: {
          onBytes(bytes: (some: Uint8Array) => void, end: () => void) {
            bytes(Buffer.from(requests))
            end()
          },
        },
      },
      client: () => ({
        call: () => Promise.reject(unreachable('down')),
        tolerates: async () => tolerated.shift(),
      }),
    } as unknown as Context
    await drmaaSession('slurm')(context)
    // The library repeats a request after 23 (timeout), and returns 2 (unreachable) to its caller.
    assert.equal(codes, ['23', '23', '2', '2'])
  },
)

t('an unexpected error fails one request, and the session continues', async (ctx) => {
  const replies: string[] = []
  const context = {
    terminal: {
      env: { HOME: ctx.tmp() },
      out: { write: async (text: string) => void replies.push(text) },
      keyboard: {
        onBytes(bytes: (some: Uint8Array) => void, end: () => void) {
          bytes(Buffer.from('hello\nhello\n'))
          end()
        },
      },
    },
    client: () => ({
      call: async () => {
        if (replies.length === 0) throw new Error('broken')
        return { site: 'a.example' }
      },
    }),
  } as unknown as Context
  await drmaaSession('slurm')(context)
  assert.equal(replies, ['1\tError: broken\n', '0\ta.example\n'])
})
