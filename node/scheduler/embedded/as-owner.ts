// Switches to the account of a task that runs without the sandbox [OWNER-1].

import type { Submission } from '../driver.ts'
import { accountArguments } from '../processes/switch-account.ts'
import { renamedVariables, type RenamedVariables } from '../processes/task-variables.ts'

/** The job's variables get their names only after the switch, which runs as root. */
export function ownerPrefix(
  { account }: Submission,
  own: Readonly<Record<string, string>>,
): RenamedVariables {
  if (!account) return { variables: own, prefix: [] }
  const { GRIDNODE_TRANCHE = '', GRIDNODE_TASK_ID = '', ...others } = own
  const { name, home } = account
  const { variables, prefix } = renamedVariables({
    HOME: home,
    USER: name,
    LOGNAME: name,
    ...others,
  })
  return {
    variables: { ...variables, GRIDNODE_TRANCHE, GRIDNODE_TASK_ID },
    prefix: [...accountArguments(account), ...prefix],
  }
}
