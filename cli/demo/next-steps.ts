// Prints the last section of the demo: how to reach the web console and what to try next.

import { writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { quotedWord } from '../../protocol/base/shell-word.ts'
import { userVariables } from './demo-user.ts'
import { home, type Demo } from './federation.ts'
import type { Invocation } from './invocation.ts'
import { program } from './processes.ts'
import type { Screen } from './screen.ts'
import { serveConsole } from './web-console.ts'

type Suggestion = readonly [command: string, description: string]

/** Prints the next steps after a demo whose sites are removed. */
export async function showNextSteps(screen: Screen, invocation: Invocation): Promise<void> {
  const { demo, program: gridnode } = invocation
  await screen.section('Next steps')
  await screen.line('To keep the sites running and explore them in the web console:')
  await screen.line(`  ${screen.style.cyan(`${demo} --keep`)}`)
  await screen.brief.line('Add --verbose to see every command and its output.')
  await screen.detail.line()
  await showSuggestions(screen, [
    [`${gridnode} help`, `list the commands; ${gridnode} help submit describes one`],
    [`${gridnode} help directives`, 'list the directives for job scripts'],
    [`${gridnode} init --help`, 'create your own site'],
  ])
}

/** Prints the console link and explains how to use and stop the sites that `--keep` leaves. */
export async function showKeptSites(demo: Demo, invocation: Invocation): Promise<void> {
  const { screen, directory } = demo
  const { bold, cyan } = screen.style
  await screen.section('Web console')
  const { link, forward } = await serveConsole(demo)
  if (forward !== undefined) {
    await screen.line('On your own machine, forward the console first:')
    await screen.line(`  ${cyan(forward)}`)
  }
  await screen.line('The sites are still running. This login link works once, within 5 minutes:')
  await screen.line(`\n    ${bold(link)}\n`)
  await screen.line(`To submit jobs at ${home}, or to get a new link with 'gridnode open':`)
  await screen.line(`  ${cyan(`. ${quotedWord(writeEnvironment(directory))}`)}`)
  await screen.detail.line()
  await showSuggestions(screen, [
    ['gridnode status', 'list jobs; gridnode status JOB shows one'],
    ['gridnode submit --fetch hello -- echo hello', 'run a job; its output is in hello/stdout'],
    ['gridnode submit --wait --sites remote -- date', 'run a job at another site'],
    ["gridnode sites --where 'speed_permille > 1000'", 'list the fast sites'],
    ['gridnode billing ledger entries', `list the statements that ${home} has signed or received`],
    [
      `gridnode sites peers --dir ${quotedWord(join(directory, 'birch'))}`,
      'list the peers of birch',
    ],
    [`tail -f ${quotedWord(join(directory, `${home}.log`))}`, "follow the daemon's log"],
  ])
  const where = invocation.demo.startsWith('npm') ? ' (run in this checkout)' : ''
  await screen.line(`To stop the sites and delete their files${where}:`)
  await screen.line(`  ${cyan(`${invocation.demo} --stop ${quotedWord(directory)}`)}`)
}

/** Writes a shell script that selects the home site and the demo user and extends the PATH. */
function writeEnvironment(directory: string): string {
  const path = join(directory, 'env')
  const variables = { GRIDNODE_DIR: join(directory, home), ...userVariables(directory) }
  const lines = Object.entries(variables).map(
    ([name, value]) => `export ${name}=${quotedWord(value)}`,
  )
  lines.push(`export PATH=${quotedWord(dirname(program))}:"$PATH"`)
  writeFileSync(path, `${lines.join('\n')}\n`, { mode: 0o600 })
  return path
}

async function showSuggestions(
  { detail, style }: Screen,
  suggestions: readonly Suggestion[],
): Promise<void> {
  for (const [command, description] of suggestions) {
    await detail.line(`  ${style.cyan(command)}`)
    await detail.line(`      ${description}`)
  }
  await detail.line()
}
