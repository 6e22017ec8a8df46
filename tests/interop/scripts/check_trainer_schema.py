"""Reads a manifest from stdin, and prints the kind of each object of Kubeflow Trainer that fits Trainer's models."""
import sys

import yaml
from kubeflow_trainer_api import models


def assert_kept(given, kept, path):
    """The models drop a field that they do not know."""
    if isinstance(given, dict):
        for key, value in given.items():
            assert key in kept, f"unknown field {path}.{key}"
            assert_kept(value, kept[key], f"{path}.{key}")
    elif isinstance(given, list):
        for index, (one, other) in enumerate(zip(given, kept, strict=True)):
            assert_kept(one, other, f"{path}[{index}]")
    else:
        assert given == kept, path


for document in yaml.safe_load_all(sys.stdin):
    if document["apiVersion"] == "trainer.kubeflow.org/v1alpha1":
        model = getattr(models, f"TrainerV1alpha1{document['kind']}")
        assert_kept(document, model.from_dict(document).to_dict(), document["kind"])
        print(document["kind"])
