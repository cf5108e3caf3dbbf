// Interprets the tasks of the fake scheduler with a minimal shell that covers the commands in
// tests. One suite can therefore submit `sh -c 'echo hello; exit 3'` to both a fake and a real
// scheduler.

export interface ProgramRun {
  readonly durationMs: number
  readonly exitCode: number
  readonly cpuMs: number
  readonly memoryBytesPeak: number
  readonly stdout: string
  readonly stderr: string
}

/**
 * Supports `sleep N` and `sh -c SCRIPT`, where SCRIPT consists of these statements, separated by
 * `;`: `echo WORDS [>&2]` with `$NAME` and double quotes, `sleep N`, `exit N`, `true` and `false`.
 * Anything else exits with 127, as in a shell.
 */
export function runProgram(
  command: readonly string[],
  environment: Readonly<Record<string, string>>,
): ProgramRun {
  const script = command[0] === 'sh' && command[1] === '-c' ? (command[2] ?? '') : command.join(' ')
  let durationMs = 0
  let exitCode = 0
  let stdout = ''
  let stderr = ''
  for (const statement of script
    .split(';')
    .map((part) => part.trim())
    .filter(Boolean)) {
    const [verb = '', ...words] = statement.split(/\s+/)
    exitCode = 0
    if (verb === 'exit') {
      exitCode = Number(words[0] ?? 0)
      break
    } else if (verb === 'sleep') {
      durationMs += Number(words[0]) * 1_000
    } else if (verb === 'echo') {
      const toError = words.at(-1) === '>&2'
      const text = (toError ? words.slice(0, -1) : words).join(' ').replaceAll('"', '')
      const line = `${text.replace(/\$\{?(\w+)\}?/g, (_, name) => environment[name] ?? '')}\n`
      if (toError) stderr += line
      else stdout += line
    } else if (verb === 'false') {
      exitCode = 1
    } else if (verb !== 'true') {
      stderr += `${verb}: not found\n`
      exitCode = 127
    }
  }
  return {
    durationMs: Math.max(1, Math.round(durationMs)),
    exitCode,
    cpuMs: 1,
    memoryBytesPeak: 1024 * 1024,
    stdout,
    stderr,
  }
}
