// Provides the ELF reader.

export { readElf, type Elf } from '../../../node/packing/elf.ts'
