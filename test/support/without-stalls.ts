// For tests that compare the log of a real node, which shares its machine with other tests.

/** Removes the lines that only report a slow machine. */
export const withoutStalls = (log: string): string =>
  log.replaceAll(
    /^.*(this process was stalled|a write is stalled|the disk (works again|is (no longer )?slow)|waits for a CPU).*\n/gm,
    '',
  )
