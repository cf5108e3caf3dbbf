// Has the driver test a shape of request for the state machine [BID-15].

import type { Effect } from '../../../protocol/machine/model/effects.ts'
import type { TaskRequest, TestedRequest } from '../../scheduler/driver.ts'
import { clock } from '../../system/clock.ts'
import { messageOf } from '../../system/failure.ts'
import { localAccount } from '../accounts/local-account.ts'
import type { HostParts } from '../tranche-work.ts'
import { optionalResources } from './optional-resources.ts'

const timeoutMs = 45_000
/** A call for bids does not state these parts of a job. */
const unstated = { environment: [], requirements: '' } as const

export async function testRequest(
  { driver, loop, logger }: Pick<HostParts, 'driver' | 'loop' | 'logger'>,
  { test, shape }: Extract<Effect, { kind: 'testRequest' }>,
  signal: AbortSignal,
): Promise<void> {
  const deadline = AbortSignal.any([signal, clock.deadline(timeoutMs)])
  const { cores, memoryMib, walltimeSeconds, gpus, isGuest, queue, chargeAccount } = shape
  let tested: TestedRequest = { verdict: { kind: 'unknown' }, commands: 0 }
  try {
    const { account, chunks, licences } = shape
    const request: TaskRequest = {
      resources: {
        coresPerTask: cores,
        memoryBytesPerTask: memoryMib * 2 ** 20,
        walltimeSeconds,
        ...optionalResources({
          ...unstated,
          cores,
          licences,
          ...(chunks && { chunks }),
          ...(gpus > 0 && { gpus }),
        }),
      },
      ...(queue !== undefined && { queue }),
      ...(chargeAccount !== undefined && { chargeAccount }),
      ...(account && { account: await localAccount(account.name, account.user, deadline) }),
      ...(isGuest && { guest: true }),
    }
    tested = (await driver.test?.(request, deadline)) ?? tested
  } catch (error) {
    if (signal.aborted) return
    logger.warn('cannot test a request before a bid', { error: messageOf(error) })
  }
  const { verdict } = tested
  if (verdict.kind === 'rejected') {
    const facts = { home: test.home, cores, memoryMib, walltimeSeconds, gpus }
    logger.info('the scheduler would reject a request', { ...facts, detail: verdict.words })
  }
  loop.push({ kind: 'requestTested', test, ...tested })
}
