// Finds the files and commands that a job script uses, by simulating the shell on sets of possible
// values. It reads files and directories, but never executes anything.

import { newLookup } from './file-lookup.ts'
import { scanProgramText } from './follow-scripts.ts'
import { interpret } from './interpret.ts'
import { reportCachedDownloads } from './literals/cached-downloads.ts'
import { reportArgument } from './report-paths.ts'
import type { Scan, ScanRequest } from './scan-result.ts'
import { newFindings, newWriteLog, type Scanner, type Shell } from './shell-state.ts'
import { declarationOf, reportDeclaredFiles } from './snakemake-job.ts'
import { unique } from './values.ts'
import { reportAssignments } from './variable-assignment.ts'

export function scanJob(request: ScanRequest): Scan {
  const declaration = declarationOf(request.script)
  const scanner: Scanner = {
    request,
    isWorkflowStep: declaration !== undefined,
    lookup: newLookup(request),
    ...newFindings(),
    writes: newWriteLog(),
    isConditional: false,
    visited: new Set(),
    depth: 0,
    repetitions: 1,
    counterCount: 0,
    run: interpret,
  }
  const start = (): Shell => ({
    scanner,
    variables: new Map(),
    functions: new Map(),
    directory: [request.directory],
    directoryStack: [],
    // The scheduler runs a copy of the script in its spool directory.
    name: unique,
    args: request.args.map((arg) => [arg]),
    hidden: undefined,
    origin: { file: '', line: 1 },
  })
  const shell = start()
  scanProgramText(shell, '', request.script)
  const recordsDirectory = declaration && reportDeclaredFiles(start(), declaration)
  reportAssignments(start())
  // The script may use its arguments in a way that the scan cannot trace.
  const named = [...scanner.paths.values()].map(({ path }) => path)
  for (const arg of request.args) {
    const isTraced = named.some((path) => `${path}/`.includes(`/${arg}/`.replace(/\/+/g, '/')))
    if (!isTraced) reportArgument(start(), arg, { use: 'read', isGuess: true })
  }
  if (request.files) reportCachedDownloads(shell)
  const { incomplete, isTruncated } = scanner.lookup
  return {
    paths: [...scanner.paths.values()],
    commands: [...scanner.commands.values()],
    wrappers: [...scanner.wrappers.values()],
    writes: [...scanner.writes.found.values()],
    patterns: [...scanner.patterns],
    assignments: scanner.allAssignments,
    moduleCalls: scanner.moduleCalls,
    functions: [...shell.functions.keys()],
    references: scanner.references,
    variables: scanner.variables,
    scripts: [...scanner.scripts].map(([file, lines]) => ({ file, lines })),
    declaresInputs: scanner.isWorkflowStep,
    ...(recordsDirectory && { recordsDirectory }),
    isTruncated,
    ...(incomplete !== undefined && { incomplete }),
  }
}
