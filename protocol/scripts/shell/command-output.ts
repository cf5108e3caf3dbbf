// Computes the possible output lines of the programs with which scripts build paths, such as
// `dirname`, `ls` and `sed -n`. The output of any other program is unknown.

import { filterOptions, hasOption, parseArguments, textAt, valuesOf } from './arguments.ts'
import { numberRange } from './expand-braces.ts'
import { joined } from './expand-word.ts'
import {
  entriesOf,
  fileBytesMax,
  isDirectory,
  markIncomplete,
  pathsMatching,
  spend,
  statusOf,
  textOf,
  treeOf,
} from './file-lookup.ts'
import { filteredLines } from './line-filters.ts'
import { basename, dirname, join, relative } from './posix-path.ts'
import { absoluteForms, isBroad, wordsMatching } from './report-paths.ts'
import { bounded, itemsOf, type Shell, type Streams } from './shell-state.ts'
import { queriedScript } from './slurm-queries.ts'
import {
  compilePattern,
  digits,
  isFixed,
  matches,
  onlyValue,
  unique,
  unknown,
  valuesMax,
  withWildcards,
  type Values,
} from './values.ts'

export function outputOf(
  shell: Shell,
  program: string,
  args: readonly Values[],
  streams: Streams,
): Values {
  const valued = Object.hasOwn(filterOptions, program) ? filterOptions[program] : '-s -p'
  const parsed = parseArguments(args, valued)
  const [first = [], second = ['']] = parsed.operands
  const source = (files: readonly Values[]): Values =>
    files.length === 0 ? (streams.input ?? [unknown]) : linesOfFiles(shell, files.flat())
  if (program === 'pwd') return shell.directory
  if (program === 'echo') return joined(args.slice(/^-[neE]+$/.test(textAt(args, 0)) ? 1 : 0), ' ')
  if (program === 'printf') return printed(args)
  if (program === 'dirname') return first.map((one) => (isOpaque(one) ? unknown : dirname(one)))
  if (program === 'basename') {
    const [suffix = second[0]] = valuesOf(parsed, '-s')
    return first.map((one) => basename(one, suffix))
  }
  if (program === 'realpath' || program === 'readlink') {
    return first.flatMap((one) => realPaths(shell, one))
  }
  if (program === 'whoami' || (program === 'id' && hasOption(parsed, '-n'))) {
    return itemsOf(shell, 'USER')?.[0] ?? [unknown]
  }
  if (program === 'mktemp') {
    const [directory] = valuesOf(parsed, '-p', '--tmpdir')
    return [join(directory ?? dirname(first[0] ?? ''), unique)]
  }
  if (/^(date|hostname|uuidgen)$/.test(program)) return [unique]
  if (/^(wc|nproc|expr)$/.test(program)) return [digits]
  if (program === 'squeue') {
    const words = args.map((_, at) => textAt(args, at))
    return queriedScript(shell, [`squeue ${words.join(' ')}`]) ?? [unknown]
  }
  if (program === 'seq') return sequence(args)
  if (program === 'conda' && textAt(args, 0) === 'info' && hasOption(parsed, '--base')) {
    return itemsOf(shell, 'CONDA_EXE')?.[0]?.map((path) => dirname(dirname(path))) ?? [unknown]
  }
  if (program === 'ls' && !hasOption(parsed, '-l')) {
    const operands = first.length === 0 ? ['.'] : parsed.operands.flat()
    return operands.flatMap((one) => listed(shell, one, hasOption(parsed, '-d')))
  }
  return filteredLines(shell.scanner.lookup, program, parsed, source)
}

/** Returns the lines of small text files. */
export function linesOfFiles(shell: Shell, files: Values): Values {
  const { lookup } = shell.scanner
  const paths = files
    .flatMap((file) => wordsMatching(shell, file))
    .flatMap((file) => absoluteForms(shell, file))
  if (paths.length === 0 || paths.length > 256) return [unknown]
  return paths.flatMap((path) => {
    const text = textOf(lookup, path)
    const isLarge = (statusOf(lookup, path)?.size ?? 0) > fileBytesMax
    if (
      isLarge &&
      /\.(list|lst|fofn)$|(list|files|paths|samples)[^/]*\.(txt|tsv|csv)$/.test(path)
    ) {
      markIncomplete(lookup, `more than ${fileBytesMax} bytes in ${path}`)
    }
    if (text === undefined || !spend(lookup, 'bytes of text', text.length)) return unknown
    return text.replace(/\r?\n$/, '').split(/\r?\n/)
  })
}

export function printed([formats = [], ...args]: readonly Values[]): Values {
  const pieces = (formats[0] ?? '').replace(/\\[n0]$/, '').split(/(%[-\d.]{0,8}[a-z])/)
  const count = pieces.length >> 1
  const operands = count === 1 && args.length > 1 ? [args.flat()] : args
  const fields = pieces.map((piece, at) => {
    if (at % 2 === 0) return [piece]
    const width = Number(/^%0(\d\d?)d$/.exec(piece)?.[1] ?? 0)
    return (operands[at >> 1] ?? ['']).map((one) => (isFixed(one) ? one.padStart(width, '0') : one))
  })
  return joined(fields, '')
}

/** Returns what `find` prints for a directory, given the pattern of its `-name` tests. */
export function found(shell: Shell, top: string, tests: readonly Values[]): Values {
  const { lookup } = shell.scanner
  const after = (test: RegExp): Values =>
    tests.flatMap((values, at) => (test.test(textAt(tests, at - 1)) ? values : []))
  const isNegated = tests.some(([text]) => /^(!|-not|-prune|-iname)$/.test(text ?? ''))
  const names = isNegated ? [] : after(/^-name$/).map((name) => compilePattern(withWildcards(name)))
  const [type] = after(/^-type$/)
  const depthMax = Number(onlyValue(after(/^-maxdepth$/)) ?? 16)
  const roots = absoluteForms(shell, top)
  if (roots.length === 0) return [unknown]
  return roots.flatMap((root) => {
    if (!isFixed(root)) {
      // A starting point may itself be a file.
      const mayBeFile = names.length === 0 && type !== 'd'
      const isFile =
        mayBeFile && pathsMatching(lookup, root).some((one) => !isDirectory(lookup, one))
      return [...(isFile ? [top] : []), `${top}/${unknown}`]
    }
    if (isBroad(shell.scanner, root)) return `${top}/${unknown}`
    return treeOf(lookup, root, depthMax)
      .slice(after(/^-mindepth$/).length)
      .filter((path) => names.length === 0 || names.some((name) => matches(name, basename(path))))
      .filter((path) => type === undefined || isDirectory(lookup, path) === (type === 'd'))
      .map((path) => (path === root ? top : `${top.replace(/\/$/, '')}/${relative(root, path)}`))
  })
}

/** A value without a slash may still be a whole path if a part of it is unknown. */
function isOpaque(value: string): boolean {
  return !value.includes('/') && (value.startsWith(unknown) || value.startsWith(unique))
}

function realPaths(shell: Shell, value: string): Values {
  const paths = absoluteForms(shell, value)
  if (paths.length === 0 || !spend(shell.scanner.lookup, 'file lookups')) return [unknown]
  return paths.map((path) => shell.scanner.lookup.files.realPathOf(path))
}

function sequence(args: readonly Values[]): Values {
  const isPadded = textAt(args, 0) === '-w'
  const texts = args.slice(isPadded ? 1 : 0).map((values) => onlyValue(values) ?? '')
  if (texts.length === 0 || !texts.every((text) => /^\d+$/.test(text))) {
    return [texts.some((text) => /^-f|\./.test(text)) ? unknown : digits]
  }
  const numbers = texts.map(Number)
  return numberRange({
    first: numbers.length > 1 ? (numbers[0] ?? 1) : 1,
    last: numbers.at(-1) ?? 1,
    step: numbers.length > 2 ? (numbers[1] ?? 1) : 1,
    width: isPadded ? (texts.at(-1)?.length ?? 0) : 0,
  })
}

function listed(shell: Shell, value: string, keepsDirectories: boolean): Values {
  const { lookup } = shell.scanner
  const words = wordsMatching(shell, value)
  if (words.length > valuesMax) return [value]
  if (keepsDirectories) return words
  const names = words.flatMap((word) => {
    const directories = absoluteForms(shell, word).filter((path) => isDirectory(lookup, path))
    if (directories.length === 0) return word
    return directories.flatMap((path) => entriesOf(lookup, path)).filter((name) => name[0] !== '.')
  })
  return bounded(names)
}
