// Reads the body of a streamed response. Safari cannot iterate over a `ReadableStream`.

export async function* readChunks({ body }: Response, onChunk?: () => void): AsyncGenerator<Uint8Array> {
  if (body === null) return
  const reader = body.getReader()
  for (let read = await reader.read(); !read.done; read = await reader.read()) {
    onChunk?.()
    yield read.value
  }
}
