// [FACT-6] States which GPU a scheduler's type stands for, in offers and in the platform term.

import { isGpuSlice, matchingGpuModel, offeredGpuModels } from '../gpu-model.ts'
import { gpuNamed, gpuSuffices, unknownGpu, type Gpu } from './hardware-names.ts'

export interface GpuType extends Gpu {
  /** The name by which a job requests it. */
  readonly type: string
}

/** The `type` of a job that leaves the choice to each host. */
export const openType = 'any'

export function gpuTypeWord({ type, model, memoryGb }: GpuType): string {
  return `${type}:${model}:${memoryGb}`
}

export function gpuTypeOf(word: string): GpuType | undefined {
  const [, type, model, size] = /^([\w.-]+):([\w.-]+):(\d{1,4})$/.exec(word) ?? []
  return type && model ? { type, model, memoryGb: Number(size) } : undefined
}

/** Returns a site's types. One that the site does not describe is taken by its name. */
export function offeredGpuTypes(
  attributes: Readonly<Record<string, unknown>>,
  described: readonly string[] = [],
): GpuType[] {
  return offeredGpuModels(attributes).map(
    (type) =>
      described.map(gpuTypeOf).find((one) => one?.type === type) ?? {
        type,
        ...gpuInName(type),
      },
  )
}

function gpuInName(type: string): Gpu {
  const names = isGpuSlice(type) ? [] : [type, ...type.split(/[ _.-]/)]
  return names.map(gpuNamed).find(Boolean) ?? { model: type.toLowerCase(), memoryGb: 0 }
}

/** Returns the type that a site would request from its scheduler, if that suffices. */
export function grantedType(wanted: GpuType, types: readonly GpuType[]): string | undefined {
  const names = types.map(({ type }) => type)
  const type = matchingGpuModel(wanted.type, names)
  return types.some((one) => one.type === type && gpuSuffices(one, wanted)) ? type : undefined
}

/** Returns the smallest of a site's types that suffices. */
export function chosenType(wanted: readonly Gpu[], types: readonly GpuType[]): string | undefined {
  return types
    .toSorted((a, b) => a.memoryGb - b.memoryGb)
    .find((has) => wanted.some((one) => gpuSuffices(has, one)))?.type
}

/** @param choosable the types that the site selects by itself. It may otherwise give a task any GPU. */
export function hasGpu(
  wanted: readonly GpuType[],
  types: readonly GpuType[],
  choosable: readonly GpuType[],
): boolean {
  if (wanted[0]!.type !== openType) return grantedType(wanted[0]!, types) !== undefined
  const all = types.length > 0 ? types : [unknownGpu]
  return (
    chosenType(wanted, choosable) !== undefined ||
    all.every((has) => wanted.some((one) => gpuSuffices(has, one)))
  )
}

export function gpuTypesOf(words: readonly string[] = []): GpuType[] {
  return words.flatMap((word) => gpuTypeOf(word) ?? [])
}
