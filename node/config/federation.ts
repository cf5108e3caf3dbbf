// The keys of [scheduler] for a gateway site, whose scheduler is another federation.

import type * as v from 'valibot'
import type { FederationConfig } from '../scheduler/federation/driver.ts'
import * as fields from './fields.ts'
import { key, optionalKey } from './fields.ts'

export interface GatewaySiteConfig {
  readonly kind: 'federation'
  readonly speedPermille: number
  /** `tokenPath` may be relative to the data directory. */
  readonly driver: Pick<
    FederationConfig,
    'tokenPath' | 'require' | 'taskBudget' | 'coreHourMax' | 'startWithinSeconds'
  >
}

const amount = (): fields.Field<bigint> => fields.credits(10n ** 15n)

export const federationKeys = {
  token_file: key(
    'File with a token for a site of the other federation, relative to the data directory. It ' +
      'must have mode 0600. A new token takes effect without a restart.',
    fields.text('a path', /^[^\u0000\n]{1,4000}$/),
    'keys/federation.token',
  ),
  require: key(
    'Expression that selects the sites of the other federation, as in --require.',
    fields.text("an expression such as 'cores_total >= 64'", /^[^\u0000]{0,2000}$/),
    '',
  ),
  task_budget: key(
    'Maximum that this site pays for one task, in credits of the other federation.',
    amount(),
    '100 cr',
  ),
  core_hour_max: optionalKey(
    'Maximum price that this site pays per core-hour, in credits of the other federation. ' +
      'Sites that ask more are neither offered nor used.',
    amount(),
    { otherwise: 'no limit', example: '"2 cr"' },
  ),
  start_within: key(
    'Time after which a task that the other federation has not placed is returned to its home.',
    fields.seconds({ min: 1, max: 7 * 86_400 }),
    '1h',
  ),
}

export type FederationRead = Partial<
  v.InferOutput<v.ObjectSchema<typeof federationKeys, undefined>>
>

export function buildGatewaySite(read: FederationRead, speedPermille: number): GatewaySiteConfig {
  const driver = {
    tokenPath: read.token_file!,
    require: read.require!,
    taskBudget: read.task_budget!,
    coreHourMax: read.core_hour_max,
    startWithinSeconds: read.start_within!,
  }
  return { kind: 'federation', speedPermille, driver }
}
