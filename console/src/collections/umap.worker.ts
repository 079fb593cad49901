// Projects vectors to two dimensions with UMAP (McInnes, Healy and Melville, 2018, "UMAP: Uniform
// Manifold Approximation and Projection for Dimension Reduction"), off the main thread.

import { UMAP } from "umap-js";

function normalize(vector: number[]) {
  const norm = Math.sqrt(vector.reduce((total, x) => total + x * x, 0)) || 1;
  return vector.map((x) => x / norm);
}

onmessage = ({ data }: MessageEvent<{ vectors: number[][]; distance?: string }>) => {
  const vectors = data.distance === "Cosine" ? data.vectors.map(normalize) : data.vectors;
  const nNeighbors = Math.min(15, vectors.length - 1);
  postMessage(new UMAP({ nNeighbors, nEpochs: 200, minDist: 0.3 }).fit(vectors));
};
