// The health checks of the names in the config.

import type { UnknownName } from '../../../protocol/api/health.ts'
import type { DriverFinding as Found } from '../../scheduler/driver.ts'
import type { HealthFacts } from '../health-facts.ts'
import { isWrong } from './name-check.ts'

export function checkWrongNames({ unknownNames = [] }: HealthFacts): Found | undefined {
  return namesFinding(
    unknownNames.filter(isWrong),
    'correct the name or check the directory service, then run: gridnode admin reload',
  )
}

export function checkPendingNames({ unknownNames = [] }: HealthFacts): Found | undefined {
  return namesFinding(
    unknownNames.filter((one) => !isWrong(one)),
    'check the setting and its spelling; it applies as soon as its name exists',
  )
}

function namesFinding(names: readonly UnknownName[], todo: string): Found | undefined {
  const [first, count] = [names[0], names.length]
  return first && { text: `${first.text}${count > 1 ? ` (+${count - 1})` : ''}`, todo, count }
}
