// Selects the commands that the server runs. All others start their own process.

import { findRealCommand } from '../../base/real-command.ts'
import type { CommandRequest } from './frames.ts'

/** Workflow managers call these in loops. A query can be repeated if the server fails. */
export const servedNames = ['sbatch', 'squeue', 'sinfo', 'sacct', 'scontrol', 'qstat', 'bjobs']

/** These paths name other files in each process. */
const processPath = /\/(dev\/(fd|std|tty)|proc\/)/

export function isServed(request: CommandRequest): boolean {
  const { command, args } = request
  const name = command.split('/')[1] ?? ''
  if (!servedNames.includes(name) || args.some((word) => processPath.test(word))) return false
  if (name === 'sbatch') return findRealCommand(request, name) !== undefined
  const isFlag = (word: string): boolean => /^(-[adoQ]+|--(all|details|oneliner))$/.test(word)
  return name !== 'scontrol' || args.find((word) => !isFlag(word)) === 'show'
}
