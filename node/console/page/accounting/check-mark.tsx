// The symbol before the result of a check. The sentence beside it states the result too.

import type { Rendered } from '../shared/html.ts'
import { Icon } from '../shared/icon.tsx'

export function CheckMark({ isValid }: { isValid: boolean }): Rendered {
  return (
    <span class={isValid ? 'passed' : 'failed'}>
      <Icon name={isValid ? 'success' : 'error'} />
    </span>
  )
}
