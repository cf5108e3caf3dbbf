// Determines whether a program reads or writes the files in its arguments. Standard programs have
// their own rules. For any other, the name of an option indicates an output.

import { filterOptions, hasOption, parseArguments, textAt, valuesOf } from './arguments.ts'
import { reportExamined } from './conditions.ts'
import { textOf } from './file-lookup.ts'
import { reportModuleCommand } from './module-files.ts'
import { isAbsolute } from './posix-path.ts'
import { absoluteForms, exists, reportArgument, reportPath, reportPaths } from './report-paths.ts'
import type { Shell, Streams } from './shell-state.ts'
import { digits, isFixed, unique, type Values } from './values.ts'
import { namesOutput } from './variable-assignment.ts'
import { logAwk } from './writes/code-writes.ts'
import { counterparts, isCompressor, logCopy, logOutputOption } from './writes/program-writes.ts'
import { logWrite } from './writes/write-log.ts'

const withoutFiles =
  /^(:|true|false|exit|return|break|continue|sleep|wait|kill|ulimit|limit|umask|shopt|alias|unalias|unsetenv|hash|type|which|command|date|hostname|uname|whoami|id|nproc|pwd|printenv|expr|bc|seq|tr|basename|dirname|df|quota|lfs|free|ps|lscpu|nvidia-smi|scontrol|squeue|sacct|sstat|scancel|qstat|bjobs|mail|switch|case|endsw)$/
const copyOptions: Readonly<Record<string, string>> = {
  rsync: '-e -f --exclude --include --filter --files-from --exclude-from',
  install: '-t --target-directory -m -o -g',
  scp: '-P -i -o',
}
const write = { use: 'write', isPath: true } as const
const read = { use: 'read' } as const

/** Reports the paths in the arguments of a program, and returns those that it may read. */
export function reportArguments(
  shell: Shell,
  program: string,
  args: readonly Values[],
  streams: Streams,
): readonly string[] {
  if (withoutFiles.test(program)) return []
  if (/^(cp|mv|ln|rsync|install|scp)$/.test(program)) return reportCopy(shell, program, args)
  if (Object.hasOwn(filterOptions, program)) return reportFilter(shell, program, args)
  if (program === '_toil_worker') {
    const stores = args.flat().flatMap((value) => /^file:(.+)/.exec(value)?.[1] ?? [])
    reportPaths(shell, stores, write)
    return reportPaths(shell, stores, read)
  }
  if (program === 'submitit.core._submit') {
    // The directory holds the pickled function and receives its result. `%j` is the job's id.
    const folders = args.flat().map((value) => value.replace(/%[jtAa]/g, unique))
    reportPaths(shell, folders, write)
    return reportPaths(shell, folders, read)
  }
  if (program === 'tar') return reportTar(shell, args)
  const parsed = parseArguments(args, program === 'mktemp' ? '-p' : '--mode')
  const operands = parsed.operands.flat()
  if (/^(mkdir|touch|rm|rmdir|unlink|tee|truncate|mkfifo|chmod|chgrp|chown)$/.test(program)) {
    const skipped = program.startsWith('ch') && !hasOption(parsed, '-x', '-w') ? 1 : 0
    const files = parseArguments(args, '-m -s').operands.slice(skipped).flat()
    reportPaths(shell, files, write)
    if (hasOption(parsed, '-a') || skipped > 0) files.forEach((one) => reportExamined(shell, one))
  } else if (isCompressor(program)) {
    const files = parseArguments(args, '-p -@ -T').operands.flat()
    const paths = reportPaths(shell, files, read)
    if (hasOption(parsed, '-c', '--stdout', '-t', '-l')) return []
    // `unzstd` keeps its input.
    if (program !== 'unzstd') reportPaths(shell, files, write)
    // The program replaces an earlier result, or refuses to.
    reportPaths(
      shell,
      counterparts(program, paths).filter((path) => exists(shell, path)),
      write,
    )
  } else if (program === 'echo' || program === 'printf') {
    const isKept = streams.output === 'pipe' || streams.output === 'file'
    for (const value of isKept ? args.flat() : []) {
      reportArgument(shell, value, { use: 'read', isGuess: true })
    }
  } else if (program === 'ls' && streams.output === 'substitution')
    reportPaths(shell, operands, read)
  else if (/^(ls|du|stat|tree|realpath|readlink)$/.test(program)) {
    for (const value of operands) reportExamined(shell, value)
  } else if (program === 'mktemp') {
    const directories = valuesOf(parsed, '-p', '--tmpdir').map((one) => `${one}/${unique}`)
    reportPaths(
      shell,
      [...directories, ...operands.map((one) => one.replace(/XXX+/, unique))],
      write,
    )
  } else if (program === 'module' || program === 'ml') {
    // `ml -NAME` unloads a module.
    const unloaded = args.flat().flatMap((word) => /^-(\w.+|[A-CE-Z])$/.exec(word)?.[1] ?? [])
    if (program === 'ml' && unloaded.length > 0)
      reportModuleCommand(shell, 'module', [['unload'], unloaded], streams)
    reportModuleCommand(shell, program, parsed.operands, streams)
  } else return reportOptions(shell, program, args)
  return []
}

/** Reports the arguments of a program that has no rule of its own. */
export function reportOptions(
  shell: Shell,
  program: string,
  args: readonly Values[],
): readonly string[] {
  return args.flatMap((values, at) => {
    const before = textAt(args, at - 1)
    const followsOutput = before.startsWith('-') && isOutputOption(program, before)
    return values.flatMap((value) => {
      const key = /^[\w.+-]{1,64}(?==)/.exec(value)?.[0]
      // Matching `--seed $TASK_ID` against file names would list the working directory for nothing.
      const isNumber = value === (key === undefined ? digits : `${key}=${digits}`)
      if (isNumber && /^-(?!.*(dir|path|folder|in))/.test(key ?? before)) return []
      const isOutput = key === undefined ? followsOutput : isOutputOption(program, key)
      if (!isOutput || (key === undefined && value.startsWith('-'))) {
        return reportArgument(shell, value, read)
      }
      const given = key === undefined ? value : value.slice(key.length + 1)
      // Slurm replaces `%j` and similar patterns.
      const path = given.replace(/%\d*[a-zA-Z]/g, unique)
      reportOutput(shell, path)
      logOutputOption(shell, program, args, path)
      return []
    })
  })
}

function isOutputOption(program: string, option: string): boolean {
  if (option.includes('=') || /^(ssh|.*conda|.*mamba)$/.test(program)) return false
  if (program === 'dd') return option === 'of'
  if (program === 'unzip') return option === '-d'
  if (program === 'srun' && /^(-e|--error)$/.test(option)) return true
  if (/^--out(?!l|er)/.test(option)) return namesOutput(option.replace('out', 'out_'))
  return /^(-[oO]|--prefix)$/.test(option) || namesOutput(option)
}

function reportOutput(shell: Shell, path: string): void {
  const isName = /^[^\s,:=]{3,}$/.test(path) && !/^([\d.e-]+|true|false|none)$/i.test(path)
  if (isName && isFixed(path)) reportPath(shell, path, { ...write, mayBeRead: true })
  else reportArgument(shell, path, { use: 'write', mayBeRead: true })
}

function reportCopy(shell: Shell, program: string, args: readonly Values[]): readonly string[] {
  const parsed = parseArguments(args, copyOptions[program] ?? '-t --target-directory -S')
  const isLocal = (value: string): boolean => !/^[^/]*:/.test(value)
  const given = valuesOf(parsed, '-t', '--target-directory')
  const isLast = given.length === 0 && (parsed.operands.length > 1 || program === 'install')
  const sources = (isLast ? parsed.operands.slice(0, -1) : parsed.operands).flat().filter(isLocal)
  const targets = isLast ? (parsed.operands.at(-1) ?? []) : given
  reportPaths(shell, targets.filter(isLocal), write)
  logCopy(shell, program, parsed, { sources, targets })
  if (program === 'mv') reportPaths(shell, sources, write)
  const lists = valuesOf(parsed, '--files-from', '--exclude-from')
  return reportPaths(shell, [...sources, ...lists], read)
}

function reportFilter(shell: Shell, program: string, args: readonly Values[]): readonly string[] {
  const parsed = parseArguments(args, filterOptions[program])
  const hasScript = /^(sed|awk|grep|jq)$/.test(program)
  const scripts = hasScript ? valuesOf(parsed, '-f', '--file') : []
  const isGiven = scripts.length > 0 || hasOption(parsed, '-e', '--expression', '--regexp')
  const files = parsed.operands.slice(hasScript && !isGiven ? 1 : 0).flat()
  if (program === 'sed' && hasOption(parsed, '-i', '--in-place')) reportPaths(shell, files, write)
  const isInPlace = /^(sed|awk)$/.test(program) && hasOption(parsed, '-i', '--in-place')
  if (isInPlace) logWrite(shell, files, 'overwrite')
  if (program === 'sort') reportPaths(shell, valuesOf(parsed, '-o', '-T'), write)
  if (program === 'awk') {
    for (const value of valuesOf(parsed, '-v')) reportArgument(shell, value, read)
    const texts = scripts
      .flatMap((file) => absoluteForms(shell, file))
      .flatMap((path) => textOf(shell.scanner.lookup, path) ?? [])
    logAwk(shell, isGiven ? texts : (parsed.operands[0] ?? []), valuesOf(parsed, '-v'))
  }
  return reportPaths(shell, [...scripts, ...files], read)
}

function reportTar(shell: Shell, [first = [], ...rest]: readonly Values[]): readonly string[] {
  const dashed = first.map((text) => (text.startsWith('-') ? text : `-${text}`))
  const parsed = parseArguments([dashed, ...rest], '-f -C -T -I -X --file --directory --exclude')
  const archives = valuesOf(parsed, '-f', '--file').filter((file) => file !== '-')
  const directories = valuesOf(parsed, '-C', '--directory')
  if (!hasOption(parsed, '-c', '--create')) reportPaths(shell, archives, read)
  if (hasOption(parsed, '-c', '--create', '-r', '-u')) {
    reportPaths(shell, archives, write)
    const [base = '.'] = directories
    const members = parsed.operands.flat().map((one) => (isAbsolute(one) ? one : `${base}/${one}`))
    reportPaths(shell, members, read)
    if (hasOption(parsed, '--remove-files')) logWrite(shell, members, 'replace')
  } else {
    reportPaths(shell, directories, write)
    const members = parsed.operands.flat().map((one) => `${directories[0] ?? '.'}/${one}`)
    if (hasOption(parsed, '-x', '--extract')) logWrite(shell, members, 'replace')
  }
  return reportPaths(shell, valuesOf(parsed, '-T', '-X'), read)
}
